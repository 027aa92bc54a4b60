/** The dashboard's view of clients without a browser. It has the page's real state and loader, and calls them as `store.ts` does. */
import { buildLiveRequest } from "../../../plugins/dashboard/page/admin.ts";
import { describeClientStatus } from "../../../plugins/dashboard/page/clients/client-status.ts";
import { buildTableRows, type TableRow } from "../../../plugins/dashboard/page/clients/client-table.ts";
import type { SelectedClient } from "../../../plugins/dashboard/page/clients/selected-client.ts";
import { StatusLoader } from "../../../plugins/dashboard/page/clients/status-loader.ts";
import { buildModel, type Model } from "../../../plugins/dashboard/page/model.ts";
import { EventStreamReader } from "../../../plugins/dashboard/page/stream/event-stream.ts";
import { createState } from "../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../plugins/dashboard/page/stream/state-updates.ts";
import { reviveUnlimited } from "../../../shared/unlimited.ts";
import { type Deployment, SECOND } from "./deployment.ts";
import { createFrontEnds, type FrontEnds } from "./front-ends.ts";

export class StatusPage {
  readonly state = createState();
  /** The number of requests for statuses. */
  queries = 0;
  readonly #site: Deployment<unknown>;
  readonly #api: FrontEnds;
  readonly #loader: StatusLoader;
  readonly #selected: SelectedClient | undefined;

  /** @param selected the client in the side panel */
  constructor(site: Deployment<unknown>, selected?: SelectedClient) {
    const isolate = site.startIsolate("LHR");
    this.#site = site;
    this.#api = createFrontEnds(() => isolate);
    this.#selected = selected;
    this.#loader = new StatusLoader({
      state: this.state,
      query: async (request) => {
        this.queries += 1;
        return JSON.parse(JSON.stringify(await this.#api.http("status", request)), reviveUnlimited);
      },
      now: () => site.now,
      onUpdate: () => undefined,
    });
  }

  /** Opens the stream, and opens it again whenever it ends. */
  async connect(): Promise<void> {
    const { body } = buildLiveRequest({ base: "", token: "" }, this.#selected);
    const response = await this.#api.fetchApi("/v1/live", body === undefined ? {} : { method: "POST", body });
    const events = new EventStreamReader();
    const write = (text: string): void => {
      for (const data of events.read(text)) {
        applyMessage(this.state, JSON.parse(data, reviveUnlimited));
      }
    };

    void response.body
      ?.pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write }))
      .then(() => this.connect())
      .catch(() => undefined);
  }

  get model(): Model {
    return buildModel(
      this.state,
      { client: this.#selected, ruleFilter: undefined, past: undefined },
      this.#site.now,
    );
  }

  get rows(): readonly TableRow[] {
    const { shown, snapshot } = this.model;
    return buildTableRows(this.state, shown.lines, snapshot);
  }

  findRow(hash: string): TableRow | undefined {
    return this.rows.find(({ target }) => "client" in target && target.client.hash === hash);
  }

  /** Returns the sentence that the search and the side panel show. */
  describe(client: SelectedClient): string {
    return describeClientStatus(this.model, client);
  }

  /** @param shown the clients of a search result */
  render(shown: readonly SelectedClient[] = []): void {
    const clients = this.rows.flatMap(({ target }) => ("client" in target ? target.client : []));
    this.#loader.refresh(this.model, [...clients, ...shown, ...(this.#selected ? [this.#selected] : [])]);
  }

  /** Lets time pass, and renders once a second. */
  async watch(seconds: number, shown: readonly SelectedClient[] = []): Promise<void> {
    for (let second = 0; second < seconds; second += 1) {
      this.render(shown);
      await this.#site.advance(SECOND);
    }
  }
}
