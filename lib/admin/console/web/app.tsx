/** The console's frame: login, navigation and theme. */

import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { AccountContext, link, useAccount, usePath } from "./navigation.ts";
import { AccessPage } from "./pages/access.tsx";
import { ClientsPage } from "./pages/clients.tsx";
import { BrokerPage, ClusterPage } from "./pages/cluster.tsx";
import { GroupPage, GroupsPage } from "./pages/groups.tsx";
import { SchemasPage, SubjectPage } from "./pages/schemas.tsx";
import { SnapshotsPage } from "./pages/snapshots.tsx";
import { TopicPage, TopicsPage } from "./pages/topics.tsx";
import { TransactionsPage } from "./pages/transactions.tsx";
import { VolumePage } from "./pages/volume.tsx";
import { Actions } from "./parts/action.tsx";
import { Choice, Field, Form } from "./parts/forms.tsx";
import { Badge, Loaded, Page, Problem, ShownProblem } from "./parts/layout.tsx";
import { hadSession, logIn, LoginNeeded, logOut, useQuery } from "./server.ts";

/** `isOperators`: the section needs the right to describe the cluster. */
const sections = [
  { path: "cluster", title: "Cluster", icon: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h6v6h-6z" },
  { path: "topics", title: "Topics", icon: "M4 6h16M4 12h11M4 18h14" },
  { path: "groups", title: "Groups", icon: "M3 12h18M9 12l5-7h7M9 12l5 7h7" },
  { path: "clients", title: "Clients", icon: "M4 5h16v11H4zM9 20h6M12 16v4", isOperators: true },
  { path: "schemas", title: "Schemas", icon: "M9 4H7v6l-3 2 3 2v6h2M15 4h2v6l3 2-3 2v6h-2" },
  { path: "transactions", title: "Transactions", icon: "M7 4H4v16h3M17 4h3v16h-3M8 12l3 3 5-6" },
  { path: "snapshots", title: "Snapshots", icon: "M8 8h12v12H8zM4 16V4h12" },
  { path: "access", title: "Access", icon: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3", isOperators: true },
  { path: "volume", title: "Volume", icon: "M3 13h18v6H3zM3 13l3-8h12l3 8M7 16h2", isOperators: true },
];

function pageAt([section, name, tab]: string[]) {
  switch (section || "cluster") {
    case "cluster":
      return name ? <BrokerPage key={name} nodeId={name} /> : <ClusterPage />;
    case "topics":
      return name ? <TopicPage key={name} name={name} tab={tab ?? "messages"} /> : <TopicsPage />;
    case "groups":
      return name === undefined ? <GroupsPage /> : <GroupPage key={name} name={name} />;
    case "clients":
      return <ClientsPage />;
    case "schemas":
      return name ? <SubjectPage key={name} name={name} /> : <SchemasPage />;
    case "transactions":
      return <TransactionsPage />;
    case "snapshots":
      return <SnapshotsPage />;
    case "access":
      return <AccessPage />;
    case "volume":
      return <VolumePage />;
    default:
      return <Page title="Not found">There is no such page.</Page>;
  }
}

function Frame({ error }: { error: Error | undefined }) {
  const { user, version, clusterId, isReadOnly, rights } = useAccount();
  const path = usePath();
  return (
    <div class="frame">
      <header>
        <a class="brand" href="#/">
          <img src="icon.svg" alt="" />kaas
        </a>
        <nav aria-label="Sections">
          {sections.filter(({ isOperators }) => !isOperators || rights.includes("Describe")).map((one) => (
            <a key={one.path} href={link(one.path)} aria-current={one.path === (path[0] || "cluster") && "page"}>
              <svg viewBox="0 0 24 24" aria-hidden="true">
                <path d={one.icon} />
              </svg>
              {one.title}
            </a>
          ))}
        </nav>
        <div class="account">
          {isReadOnly && <Badge tone="warn">Read-only</Badge>}
          {user !== null && <button type="button" onClick={logOut}>Log out {user}</button>}
          <Theme />
          <small class="wide">
            kaas {version}
            <br />
            {clusterId}
          </small>
        </div>
      </header>
      <main>
        <Problem error={error} />
        <ShownProblem.Provider value={error?.message}>
          <Actions>{pageAt(path)}</Actions>
        </ShownProblem.Provider>
      </main>
    </div>
  );
}

function Theme() {
  const [theme, setTheme] = useState(localStorage.getItem("kaas.theme") ?? "light dark");
  useEffect(() => {
    document.documentElement.style.colorScheme = theme;
    localStorage.setItem("kaas.theme", theme);
  }, [theme]);
  return (
    <select aria-label="Theme" value={theme} onChange={(event) => setTheme(event.currentTarget.value)}>
      <option value="light dark">System theme</option>
      <option value="light">Light</option>
      <option value="dark">Dark</option>
    </select>
  );
}

function LoginPage({ schemes }: { schemes: string[] }) {
  const [scheme, setScheme] = useState(schemes[0]);
  useEffect(() => document.querySelector("input")!.focus(), [scheme]);
  return (
    <main class="login card">
      <h1 class="brand">
        <img src="icon.svg" alt="" />Log in to kaas
      </h1>
      <p class="muted">Use your Kafka credentials. You have the same permissions here as your clients.</p>
      {hadSession() && (
        <p class="warn" role="status">
          Your session has ended. That happens when your user is deleted, when your password changes or your token
          expires, when the broker restarts, and after 12 hours.
        </p>
      )}
      {!isSecureContext && <p class="problem">This connection is not encrypted.</p>}
      <Form submit="Log in" run={logIn}>
        {schemes.length > 1 && (
          <Choice<string>
            label="Log in with"
            options={{ Basic: "A password", Bearer: "An OAuth token" }}
            value={scheme}
            set={setScheme}
          />
        )}
        {scheme === "Bearer" ? <Field label="Access token" name="token" type="password" required /> : (
          <>
            <Field label="User" name="user" autocomplete="username" required />
            <Field label="Password" name="password" type="password" autocomplete="current-password" required />
          </>
        )}
      </Form>
    </main>
  );
}

function App() {
  const answer = useQuery("account", {});
  if (answer.error instanceof LoginNeeded) return <LoginPage schemes={answer.error.schemes} />;
  if (answer.data === undefined) {
    return (
      <main class="login">
        <Loaded answer={answer}>{() => null}</Loaded>
      </main>
    );
  }
  return (
    <AccountContext.Provider value={answer.data}>
      <Frame error={answer.error} />
    </AccountContext.Provider>
  );
}

addEventListener("keydown", (event) => {
  if (event.key !== "/" || (event.target as Element).closest("input, textarea, select")) return;
  event.preventDefault();
  document.querySelector<HTMLElement>("input[type=search]")?.focus();
});

render(<App />, document.getElementById("app")!);
