/** What the Workers without our limiter are told: an answer of the one with it, so that theirs look the same. */
import { env } from "cloudflare:workers";
import type { Answer } from "../http-answer.ts";

const { ANSWER } = env as unknown as { readonly ANSWER: Answer };
export const { status } = ANSWER;
export const body: { readonly pop?: string } = JSON.parse(ANSWER.body);
/** `Response.json` brings the type of an answer that is no denial. */
const { "Content-Type": _, ...passed } = ANSWER.headers;
export const headers: Answer["headers"] = status === 200 ? passed : ANSWER.headers;
