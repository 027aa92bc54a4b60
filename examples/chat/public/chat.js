/** The chat page. The URL's fragment is the user's name. */
import { isNew, Outbox } from "./once.js";

/** @typedef {{ id: number, at: number, sender: string, addressee: string, text: string }} Message */

/** @param {string} id */
const find = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const [enter, list, write] = [find("enter"), find("messages"), find("write")];
/** @param {string} name */
const field = (name) => /** @type {HTMLInputElement} */ (document.getElementsByName(name)[0]);
/** @param {string} text */
const showNotice = (text) => find("notice").replaceChildren(text);
/** @param {number} ms */
const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
/** @param {Response} reply */
const read = (reply) => reply.json().catch(() => ({ error: "Something went wrong." }));

const me = /^#([a-z0-9-]{1,20})$/.exec(location.hash)?.[1] ?? "";

/** @param {boolean} isIn */
function show(isIn) {
  enter.hidden = isIn;
  for (const part of [list, write, find("leave")]) part.hidden = !isIn;
  field(isIn ? "to" : me === "" ? "name" : "password").focus();
}

// Receiving messages

/** The id of the last message that this tab has received. */
let last = 0;
let isListening = false;

function listen() {
  isListening = true;
  const url = new URL(`/${me}/inbox?after=${last}`, location.href);
  const socket = new WebSocket(url.href.replace(/^http/, "ws"));
  let isAlive = true;
  // Pings detect a dead connection, for example after a phone has switched networks.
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
    // Code 4401 means that the user is not logged in.
    if (code !== 4401) return end();
    clearInterval(pulse);
    isListening = false;
    // A server that has lost its data numbers its messages from 1 again.
    last = 0;
    list.replaceChildren();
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

// Sending messages

const ownId = crypto.randomUUID();
/** @type {Outbox<{ to: string, text: string }>} */
const outbox = new Outbox();
let isSending = false;
/** @type {WebSocket | undefined} */
let line;

/**
 * Sends a frame, and opens the connection first if necessary. Resolves to `undefined` if no reply arrives.
 * @param {object} frame
 * @returns {Promise<{ status: number, error?: string, retryAfter?: number } | undefined>}
 */
function ask(frame) {
  const url = new URL(`/${me}/outbox`, location.href).href.replace(/^http/, "ws");
  const socket = line?.readyState === WebSocket.OPEN ? line : new WebSocket(url);
  line = socket;
  const go = () => socket.send(JSON.stringify(frame));
  if (socket.readyState === WebSocket.OPEN) go();
  else socket.onopen = go;
  return new Promise((resolve) => {
    /** @param {{ status: number, isLast: boolean }} [reply] */
    const end = (reply) => {
      clearTimeout(timer);
      socket.onclose = socket.onmessage = null;
      // A late reply would be mistaken for the reply to the next message.
      if (reply?.isLast !== false) socket.close();
      resolve(reply);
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
    const reply = await ask({ addressee: message.to, window: ownId, number, text: message.text });
    if (reply?.status === 200) {
      outbox.acknowledge(number);
      showNotice("");
    } else if (reply?.status === 429 && reply.retryAfter) {
      const seconds = reply.retryAfter;
      showNotice(`You are sending too fast. Your message will be sent in ${seconds} s.`);
      await wait(1_000 * seconds);
    } else if (reply === undefined || reply.status >= 500) {
      showNotice("The server is not responding. Your message will be sent when it is back.");
      await wait(1_000);
    } else if (reply.status === 401) {
      showNotice("Please log in again. Your message will then be sent.");
      show(false);
      break;
    } else {
      outbox.acknowledge(number);
      showNotice(`“${message.text}” was not sent: ${reply.error}`);
      // Leave time to read the error before the next message replaces it.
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

// Logging in and out

enter.addEventListener("submit", async (event) => {
  event.preventDefault();
  const body = JSON.stringify({
    name: field("name").value,
    password: field("password").value,
  });
  const reply = await fetch("/enter", { method: "POST", body }).catch(() => undefined);
  if (reply === undefined) return showNotice("The server is not responding. Try again.");
  if (reply.status === 429) {
    const minutes = Math.ceil(Number(reply.headers.get("Retry-After")) / 60);
    if (minutes === 0) return showNotice("You are blocked.");
    const when = minutes < 100 ? `${minutes} min` : `${Math.ceil(minutes / 60)} h`;
    return showNotice(`There were too many wrong passwords or new names. Try again in ${when}.`);
  }
  const { name, error } = await read(reply);
  if (!reply.ok) return showNotice(error);
  // A reload would lose the unsent messages.
  if (name === me && outbox.next !== undefined) {
    field("password").value = "";
    // The old connection still has the old login.
    line?.close();
    show(true);
    if (!isListening) listen();
    return send();
  }
  history.replaceState(null, "", `#${name}`);
  location.reload();
});
find("leave").addEventListener("click", async (event) => {
  event.preventDefault();
  await fetch(`/${me}/leave`, { method: "POST" }).catch(() => undefined);
  location.assign("/");
});
addEventListener("hashchange", () => location.reload());

// Make the list scrollable with the keyboard.
list.tabIndex = 0;
if (me === "") show(false);
else {
  field("name").value = me;
  document.title = `${me}: chat`;
  document.querySelector("h1")?.replaceChildren(me);
  show(true);
  listen();
}
