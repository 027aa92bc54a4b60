/** The page: one window of a person, who is named behind the # of its address. */
import { isNew, Outbox } from "./once.js";

/** @typedef {{ id: number, at: number, sender: string, addressee: string, text: string }} Message */

/** @param {string} id */
const find = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const [enter, list, write] = [find("enter"), find("messages"), find("write")];
/** @param {string} name */
const field = (name) => /** @type {HTMLInputElement} */ (document.getElementsByName(name)[0]);
/** @param {string} text */
const say = (text) => find("notice").replaceChildren(text);
/** @param {number} ms */
const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
/** @param {Response} answer */
const read = (answer) => answer.json().catch(() => ({ error: "Something is wrong with the chat." }));

const me = /^#([a-z0-9-]{1,20})$/.exec(location.hash)?.[1] ?? "";

/** @param {boolean} isIn */
function show(isIn) {
  enter.hidden = isIn;
  for (const part of [list, write, find("leave")]) part.hidden = !isIn;
  field(isIn ? "to" : me === "" ? "name" : "password").focus();
}

// Messages come in.

/** The last one that this window has. */
let last = 0;

function listen() {
  const url = new URL(`/${me}/inbox?after=${last}`, location.href);
  const socket = new WebSocket(url.href.replace(/^http/, "ws"));
  let isAlive = true;
  // A phone that changes networks is not told that its connection is dead.
  const pulse = setInterval(() => {
    if (!isAlive) return end();
    isAlive = false;
    if (socket.readyState === WebSocket.OPEN) socket.send("ping");
  }, 15_000);
  const end = () => {
    clearInterval(pulse);
    socket.onclose = socket.onmessage = null;
    socket.close();
    setTimeout(listen, 500 + 1_000 * Math.random());
  };
  socket.onclose = ({ code }) => {
    // The server knows another password, or none.
    if (code !== 4401) return end();
    clearInterval(pulse);
    show(false);
  };
  socket.onmessage = ({ data }) => {
    isAlive = true;
    if (data === "pong") return;
    for (const message of /** @type {Message[]} */ (JSON.parse(data))) {
      if (!isNew(message.id, last)) continue;
      last = message.id;
      add(message);
    }
    socket.send(String(last));
  };
}

/** @param {Message} message */
function add({ sender, addressee, text, at }) {
  const isAtEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 50;
  const item = document.createElement("li");
  const head = document.createElement("small");
  const time = new Date(at).toLocaleTimeString([], { hour: "numeric", minute: "numeric" });
  head.textContent = `${sender} to ${addressee}, ${time}`;
  item.append(head, text);
  item.classList.toggle("own", sender === me);
  list.append(item);
  if (isAtEnd) list.scrollTop = list.scrollHeight;
  if (field("to").value === "") field("to").value = sender === me ? addressee : sender;
}

// Messages go out.

const ownId = crypto.randomUUID();
/** @type {Outbox<{ to: string, text: string }>} */
const outbox = new Outbox();
let isSending = false;
/** @type {WebSocket | undefined} */
let line;

/**
 * Sends over the window's connection, which is opened if there is none. `undefined` if no answer comes.
 * @param {object} frame
 * @returns {Promise<{ status: number, error?: string, retryAfterSeconds?: number } | undefined>}
 */
function ask(frame) {
  const url = new URL(`/${me}/outbox`, location.href).href.replace(/^http/, "ws");
  const socket = line?.readyState === WebSocket.OPEN ? line : new WebSocket(url);
  line = socket;
  const go = () => socket.send(JSON.stringify(frame));
  if (socket.readyState === WebSocket.OPEN) go();
  else socket.onopen = go;
  return new Promise((resolve) => {
    /** @param {{ status: number, isLast: boolean }} [answer] */
    const end = (answer) => {
      clearTimeout(timer);
      socket.onclose = socket.onmessage = null;
      // A late answer would be taken for that of the next message.
      if (answer?.isLast !== false) socket.close();
      resolve(answer);
    };
    const timer = setTimeout(() => end(), 10_000);
    socket.onclose = () => end();
    socket.onmessage = ({ data }) => end(JSON.parse(data));
  });
}

async function send() {
  if (isSending) return;
  isSending = true;
  for (let next = outbox.next; next !== undefined; next = outbox.next) {
    const { number, message } = next;
    const answer = await ask({ addressee: message.to, window: ownId, number, text: message.text });
    if (answer?.status === 200) {
      outbox.acknowledge(number);
      say("");
    } else if (answer?.status === 429) {
      const seconds = answer.retryAfterSeconds ?? 1;
      say(`That was quick! You may go on in ${seconds} s. What you have written goes out by itself then.`);
      await wait(1_000 * seconds);
    } else if (answer === undefined || answer.status >= 500) {
      say("The chat does not answer. What you have written goes out when it does.");
      await wait(1_000);
    } else {
      outbox.acknowledge(number);
      say(`“${message.text}” was not sent: ${answer.error}`);
      if (answer.status === 401) show(false);
      // What comes next would take these words away.
      if (outbox.next !== undefined) await wait(5_000);
    }
  }
  isSending = false;
}

write.addEventListener("submit", (event) => {
  event.preventDefault();
  outbox.add({ to: field("to").value.trim().toLowerCase(), text: field("text").value });
  field("text").value = "";
  field("text").focus();
  void send();
});

addEventListener("beforeunload", (event) => {
  if (outbox.next !== undefined) event.preventDefault();
});

// People come and go.

enter.addEventListener("submit", async (event) => {
  event.preventDefault();
  const body = JSON.stringify({
    name: field("name").value,
    password: field("password").value,
  });
  const answer = await fetch("/enter", { method: "POST", body }).catch(() => undefined);
  if (answer === undefined) return say("The chat does not answer. Try again.");
  if (answer.status === 429) {
    const minutes = Math.ceil(Number(answer.headers.get("Retry-After")) / 60);
    const when = minutes < 100 ? `${minutes} min` : `${Math.ceil(minutes / 60)} h`;
    return say(`There were too many wrong passwords or new names. Try again in ${when}.`);
  }
  const { name, error } = await read(answer);
  if (!answer.ok) return say(error);
  history.replaceState(null, "", `#${name}`);
  location.reload();
});
find("leave").addEventListener("click", async (event) => {
  event.preventDefault();
  await fetch(`/${me}/leave`, { method: "POST" }).catch(() => undefined);
  location.assign("/");
});
addEventListener("hashchange", () => location.reload());

// It scrolls, with the keyboard, too.
list.tabIndex = 0;
if (me === "") show(false);
else {
  field("name").value = me;
  document.title = `${me}: chat`;
  document.querySelector("h1")?.replaceChildren(me);
  show(true);
  listen();
}
