import type { RequestListener } from "node:http";
import { describe, expect, test } from "vitest";
import { readAnswer } from "../../../loadtest/bench/http-answer.ts";
import { HttpClient } from "../../../loadtest/bench/http-client.ts";
import { QUIET } from "../../../loadtest/bench/throughput-scenarios.ts";
import { CONNECTIONS, Side } from "../../../loadtest/bench/throughput-side.ts";
import { serve } from "../server.ts";

const crlf = (lines: string): string => lines.replaceAll("|", "\r\n");
const TOLD = "HTTP/1.1 200 OK|Content-Length: 2||ok";

describe("reading an answer", () => {
  test.each([
    [TOLD, 200, "ok"],
    ["HTTP/1.1 429 X|Transfer-Encoding: chunked||3|abc|a|0123456789|0||", 429, "abc0123456789"],
  ])("waits for all of %s", (lines, status, body) => {
    const whole = crlf(lines);
    for (let length = 0; length < whole.length; length++)
      expect(readAnswer(whole.slice(0, length))).toBeUndefined();
    expect(readAnswer(whole)).toMatchObject({ status, body });
  });

  test.each([
    "SSH-2.0||",
    "HTTP/1.1 100 Continue||",
    "HTTP/1.1 200 OK||no end|",
    TOLD + TOLD,
    "HTTP/1.1 200 OK||0||b",
  ])("refuses %s", (wrong) => expect(() => readAnswer(crlf(wrong))).toThrow());
});

describe("a side", () => {
  async function sideOf(listener: RequestListener, scenario = QUIET): Promise<Side> {
    const clients = [new HttpClient(await serve(listener))];
    return new Side("with", scenario, { clients }, new AbortController().signal);
  }

  test("sends each client's request once, over connections that it keeps", async () => {
    const [clients, sockets] = [[] as unknown[], new Set()];
    const side = await sideOf(({ headers, socket }, response) => {
      clients.push(headers["cf-connecting-ip"]);
      sockets.add(socket);
      response.setHeader("RateLimit", `r=${clients.length}`).end("ok");
    });
    const answer = await side.sample();
    expect(answer).toMatchObject({ status: 200, headers: { RateLimit: "r=1" }, body: "ok" });
    await side.load(200, answer);
    expect(clients.toSorted()).toEqual(Array.from({ length: 201 }, (_, at) => QUIET.address(at)).toSorted());
    expect(sockets.size).toBeLessThan(2 * CONNECTIONS + 2);
  });

  test.each<[RequestListener, string]>([
    [(_, response) => response.writeHead(500).end(), "with: answered 500 in place of 200"],
    [(_, response) => response.end("no"), "with: answered no in place of ok"],
    [(_, response) => response.end("ok"), "with: answered without RateLimit:"],
    [(request) => request.socket.destroy(), "the server closed a connection before it answered"],
  ])("refuses wrong answer %#", async (listener, message) => {
    const expected = { status: 200, headers: { RateLimit: "r" }, body: "ok" };
    await expect((await sideOf(listener)).load(3, expected)).rejects.toThrow(message);
  });

  test("takes its sample of a blocked client once that is blocked, and says so if it never is", async () => {
    let requests = 0;
    const blocked = { ...QUIET, status: 429 } as const;
    const side = await sideOf(
      (_, response) => response.writeHead(++requests === 21 ? 429 : 200).end(),
      blocked,
    );
    expect([(await side.sample()).status, requests]).toEqual([429, 21]);
    await expect(side.sample()).rejects.toThrow("answers 200 in place of 429");
  });
});
