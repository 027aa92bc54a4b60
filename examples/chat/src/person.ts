import { DurableObject } from "cloudflare:workers";
import { isNew } from "../public/once.js";

export interface Message {
  readonly sender: string;
  readonly addressee: string;
  readonly text: string;
  /** The id of the sender's browser tab. Each tab numbers its own messages. */
  readonly window: string;
  readonly number: number;
}

/** The number of messages that are kept after they have been read. */
const HISTORY = 100;
/** The most unread messages in total, and from one sender. */
const WAITING_MAX = 1_000;
const WAITING_OF_ONE_MAX = 200;
/** A tab's last message number is kept for this long, and for this many tabs of each sender. */
const WINDOW_DAYS = 30;
const WINDOWS_MAX = 100;

/** Stores one user's messages, and holds the WebSockets of the user's open tabs. */
export class Person extends DurableObject {
  readonly #sql = this.ctx.storage.sql;
  readonly #kv = this.ctx.storage.kv;

  /** The first login registers the proof. Returns `undefined` if a later login has a different one. */
  enter(proof: string): "new" | "known" | undefined {
    if (this.#kv.get("proof") === undefined) {
      this.#sql.exec(`
        CREATE TABLE messages (id INTEGER PRIMARY KEY AUTOINCREMENT, at INTEGER, sender TEXT, addressee TEXT, text TEXT);
        CREATE TABLE windows (id TEXT PRIMARY KEY, last INTEGER, at INTEGER);`);
      this.#kv.put("proof", proof);
      return "new";
    }
    return this.knows(proof) ? "known" : undefined;
  }

  knows(proof: string): boolean {
    return this.#kv.get("proof") === proof;
  }

  /** Stores a message unless it is a duplicate, and sends it to all open tabs. The caller may then acknowledge it. */
  receive({ sender, addressee, text, window, number }: Message): "stored" | "nobody" | "full" {
    if (this.#kv.get("proof") === undefined) return "nobody";
    const id = `${sender} ${window}`;
    const [known] = this.#sql.exec<{ last: number }>("SELECT last FROM windows WHERE id = ?", id);
    if (!isNew(number, known?.last)) return "stored";
    if (!this.#hasRoomFor(sender)) return "full";
    const at = Date.now();
    // These writes are atomic, because there is no `await` between them.
    if (known === undefined) this.#forgetWindows(sender, at);
    if (sender === this.ctx.id.name) this.#kv.put(`knows ${addressee}`, true);
    this.#sql.exec("INSERT OR REPLACE INTO windows VALUES (?, ?, ?)", id, number, at);
    const stored = this.#sql.exec(
      "INSERT INTO messages (at, sender, addressee, text) VALUES (?, ?, ?, ?) RETURNING *",
      ...[at, sender, addressee, text],
    );
    const frame = JSON.stringify(stored.toArray());
    for (const socket of this.ctx.getWebSockets()) {
      try {
        socket.send(frame);
      } catch {
        // The socket is closed. Its tab fetches the missed messages when it reconnects.
      }
    }
    return "stored";
  }

  /** Strangers can fill an inbox by using many names. Senders that this user has written to are therefore exempt from the total. */
  #hasRoomFor(sender: string): boolean {
    const waiting = this.#sql
      .exec<{ all: number; own: number }>(
        `SELECT count(*) AS "all", ifnull(sum(sender = ?), 0) AS own FROM messages WHERE id > ?`,
        sender,
        this.#seen,
      )
      .one();
    const isKnown = sender === this.ctx.id.name || this.#kv.get(`knows ${sender}`) !== undefined;
    return waiting.own < WAITING_OF_ONE_MAX && (isKnown || waiting.all < WAITING_MAX);
  }

  /** Senders choose their tab ids, so the table has to be bounded. */
  #forgetWindows(sender: string, now: number): void {
    this.#sql.exec("DELETE FROM windows WHERE at < ?", now - WINDOW_DAYS * 86_400_000);
    // This range holds exactly one sender's ids, because names contain no spaces and `!` follows the space in ASCII.
    const own =
      "SELECT id FROM windows WHERE id > ? || ' ' AND id < ? || '!' ORDER BY at DESC LIMIT -1 OFFSET ?";
    this.#sql.exec(`DELETE FROM windows WHERE id IN (${own})`, sender, sender, WINDOWS_MAX - 1);
  }

  get #newest(): number {
    return this.#sql.exec<{ id: number }>("SELECT ifnull(max(id), 0) AS id FROM messages").one().id;
  }

  /** The id of the last message that one of the user's tabs has shown. */
  get #seen(): number {
    return this.#kv.get<number>("seen") ?? 0;
  }

  /** Connects a tab, which receives the messages that it has missed, and then all new ones. */
  override fetch(request: Request): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    if (this.knows(request.headers.get("Proof") ?? "")) {
      // The object can hibernate while tabs are connected. Cloudflare keeps the sockets open, and responds to pings.
      this.ctx.acceptWebSocket(server);
      this.ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair("ping", "pong"));
      const after = Number(new URL(request.url).searchParams.get("after"));
      const missed = this.#sql.exec("SELECT * FROM messages WHERE id > ? ORDER BY id", after).toArray();
      if (missed.length > 0) server.send(JSON.stringify(missed));
    } else {
      server.accept();
      server.close(4401, "wrong password");
    }
    return new Response(null, { status: 101, webSocket: client });
  }

  /** A tab reports the id of the last message that it has shown. */
  override webSocketMessage(_socket: WebSocket, text: string | ArrayBuffer): void {
    const seen = Number(text);
    // Ignore ids in the future. Otherwise new messages would count as read, and the inbox could grow without limit.
    if (!(seen > this.#seen && seen <= this.#newest)) return;
    this.#kv.put("seen", seen);
    this.#sql.exec(
      "DELETE FROM messages WHERE id <= ? AND id <= (SELECT max(id) FROM messages) - ?",
      seen,
      HISTORY,
    );
  }

  override webSocketClose(socket: WebSocket): void {
    socket.close();
  }
}
