/** A host that limits the messages of one WebSocket, in a Worker or in its own Durable Object. */
import { type Deployment, deploy, type Rules, type Scope } from "./deployment.ts";

export interface Reply {
  readonly success: boolean;
  readonly source: string;
}

/** Decides the next message of a connection. */
export type SendMessage = (rule: string) => Promise<Reply>;

function openConnection({ createLimiter, rules }: Scope): SendMessage {
  const [limiter, connection] = [createLimiter({ rules }), {}];
  return (rule) => limiter.limit(rule, "ann", { connection });
}

/** The limiter's class also stands in for the host's Durable Object. */
function createObjects(scope: Scope) {
  const sendMessage = openConnection(scope);
  return {
    KeyOwner: class extends scope.KeyOwner {
      readonly sendMessage = sendMessage;
    },
  };
}

function createWorker(scope: Scope) {
  const rooms = scope.env.KEY_OWNER as { getByName(name: string): { sendMessage: SendMessage } };
  const inObject: SendMessage = (rule) => rooms.getByName("room").sendMessage(rule);
  return { inWorker: openConnection(scope), inObject };
}

export const deployChat = (rules: Rules): Promise<Deployment<ReturnType<typeof createWorker>>> =>
  deploy({ rules, worker: createWorker, objects: createObjects });
