/** The dashboard's frame: navigation, the top bar, warnings, the current view and the side panel. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { VIEWS, type View } from "../address-bar.ts";
import { formatCompact } from "../format.ts";
import { formatTimeOfDay } from "../phrases.ts";
import { BansView } from "./bans.tsx";
import { ClientPanel } from "./client-panel.tsx";
import { ClientsView } from "./clients.tsx";
import { ErrorText, handleSubmit, Icon, NoticeLine, Select } from "./common.tsx";
import { type Dashboard, DashboardContext, useDashboard, useFocusOnMount } from "./context.ts";
import { DemoView } from "./demo.tsx";
import { GroupPanel } from "./group-panel.tsx";
import { OverviewView } from "./overview-view.tsx";
import { SearchForm, SearchResults, useSearch } from "./search.tsx";
import { UsageView } from "./usage.tsx";

const PAGES: Readonly<Record<View, { readonly title: string; readonly Content: () => VNode }>> = {
  overview: { title: "Overview", Content: OverviewView },
  clients: { title: "Clients", Content: ClientsView },
  bans: { title: "Bans and overrides", Content: BansView },
  usage: { title: "Usage", Content: UsageView },
  demo: { title: "Demo", Content: DemoView },
};

export const App = (dashboard: Dashboard): VNode => (
  <DashboardContext.Provider value={dashboard}>
    {dashboard.store.access === undefined ? <SignIn /> : <Frame />}
  </DashboardContext.Provider>
);

const Brand = (): VNode => (
  <p class="brand">
    <img src="./icon.svg" alt="" width="24" height="24" />
    Onecount
  </p>
);

function SignIn(): VNode {
  const { store } = useDashboard();
  const [token, setToken] = useState("");
  const field = useFocusOnMount<HTMLInputElement>();
  return (
    <main class="sign-in">
      <form
        id="token-form"
        class="card"
        onSubmit={handleSubmit(() => store.signIn((field.current?.value ?? "").trim()))}
      >
        <Brand />
        <h1>Sign in to the dashboard</h1>
        <p class="hint">
          Enter the Worker’s <code>ADMIN_TOKEN</code>, or its <code>VIEW_TOKEN</code> for read-only access.
          The token is sent only to this Worker, and is forgotten when you reload the page.
        </p>
        <label class="field">
          Token
          <input
            id="token"
            ref={field}
            type="password"
            autocomplete="off"
            required
            value={token}
            onInput={({ currentTarget }) => setToken(currentTarget.value)}
          />
        </label>
        <ErrorText
          text={store.isTokenRefused ? "The Worker refused this token. Check it and try again." : undefined}
        />
        <button type="submit" class="primary">
          Sign in
        </button>
      </form>
    </main>
  );
}

function Frame(): VNode {
  const { store, model } = useDashboard();
  const { view, panel, client, ruleFilter } = store.ui;
  const { title, Content } = PAGES[view];
  const search = useSearch();
  const rules = [...new Set([...model.rules.keys(), ...(ruleFilter === undefined ? [] : [ruleFilter])])];
  return (
    <div class={panel === undefined ? "frame" : "frame has-panel"}>
      <header class="sidebar">
        <Brand />
        <Navigation />
        <Status />
      </header>
      <main>
        <div class="top-bar">
          <h1>{title}</h1>
          <SearchForm search={search} />
          {view !== "demo" && rules.length > 1 && (
            <Select
              label="Filter by rule"
              isLabelHidden
              value={ruleFilter}
              options={[[undefined, "All rules"], ...rules.map((rule) => [rule, rule] as const)]}
              onChange={(rule) => store.update({ ruleFilter: rule })}
            />
          )}
        </div>
        <div class="content">
          <Warnings />
          {panel === undefined && <NoticeLine />}
          <SearchResults search={search} />
          <Content key={view} />
        </div>
      </main>
      {panel === "client" && client && <ClientPanel key={`${client.rule} ${client.key}`} selected={client} />}
      {typeof panel === "object" && <GroupPanel key={panel.id} selected={panel} />}
    </div>
  );
}

function Navigation(): VNode {
  const { store, model } = useDashboard();
  const limited = model.current.clients ?? 0;
  return (
    <nav aria-label="Views">
      {VIEWS.filter((view) => view !== "demo" || store.cluster !== undefined).map((view) => (
        <a key={view} href={store.getLink(view)} aria-current={view === store.ui.view ? "page" : undefined}>
          <Icon name={view} />
          {view === "bans" ? (
            <span>
              Bans<span class="long"> and overrides</span>
            </span>
          ) : (
            PAGES[view].title
          )}
          {view === "clients" && limited > 0 && (
            <span class="count">
              {formatCompact(limited)}
              <span class="unseen"> limited</span>
            </span>
          )}
        </a>
      ))}
    </nav>
  );
}

function Status(): VNode {
  const { store, model } = useDashboard();
  const { connection, state } = store;
  const [kind, label] =
    connection.kind !== "live"
      ? [connection.kind, connection.label]
      : model.problems.length > 0
        ? ["trouble", "Degraded"]
        : store.past === undefined
          ? ["live", "Live"]
          : ["past", "History"];
  return (
    <p id="status" class="status" role="status" data-kind={kind}>
      <b>{label}</b>
      <span>
        {[state.pop && `via ${state.pop}`, !state.mayChange && "read-only"].filter(Boolean).join(" · ")}
      </span>
    </p>
  );
}

function Warnings(): VNode {
  const { store, model } = useDashboard();
  const { past, connection, ui } = store;
  return (
    <>
      {connection.problem && (
        <div id="connection-problem" class="callout warning">
          <p>{connection.problem}</p>
          <button type="button" onClick={() => store.connect()}>
            Reconnect now
          </button>
        </div>
      )}
      {model.problems.length > 0 && (
        <div id="banner" class="callout danger" role="alert">
          <p>{model.problems.join(" ")}</p>
        </div>
      )}
      {model.shedding.map(({ rule, isOver, text }) => (
        <div key={rule} class={isOver ? "callout good" : "callout warning"}>
          <p role="status">{text}</p>
        </div>
      ))}
      {past && (ui.view === "overview" || ui.view === "clients") && (
        <div id="past" class="callout accent">
          <p role="status">
            Showing {formatTimeOfDay(past.at, model.now)} to{" "}
            {formatTimeOfDay(past.at + past.lengthMs, past.at)}.
          </p>
          <button
            type="button"
            onClick={() => {
              store.update({ at: undefined });
              // The button disappears, so move the focus.
              document.querySelector<HTMLElement>("main [role=slider], nav [aria-current]")?.focus();
            }}
          >
            Back to live
          </button>
        </div>
      )}
    </>
  );
}
