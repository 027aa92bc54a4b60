// Plays the payment provider, and sends a signed webhook to the local Worker: node pay.js ACCOUNT CREDITS PAYMENT_ID [URL]
import { createHmac } from "node:crypto";

const [account, credits, id, url = "http://localhost:8787"] = process.argv.slice(2);
if (id === undefined) {
  console.error("Usage: node pay.js ACCOUNT CREDITS PAYMENT_ID [URL]");
  process.exit(2);
}

const session = { id, payment_status: "paid", client_reference_id: account, metadata: { credits } };
const body = JSON.stringify({ type: "checkout.session.completed", data: { object: session } });
const time = Math.floor(Date.now() / 1_000);
// `npm start` sets WEBHOOK_SECRET to "local".
const signature = createHmac("sha256", "local").update(`${time}.${body}`).digest("hex");
const headers = { "Stripe-Signature": `t=${time},v1=${signature}` };
const response = await fetch(`${url}/webhooks/payments`, { method: "POST", headers, body });
console.log(await response.text());
