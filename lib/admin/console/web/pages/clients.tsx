/** Who uses the cluster, and how much. */

import { Loaded, Page } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { byteRate, duration } from "../words.ts";

export function ClientsPage() {
  return (
    <Page title="Clients" note="Those that are connected, or were in the last minute. The busiest come first.">
      <Loaded answer={useQuery("clients", {})}>
        {({ clients, missing }) => (
          <>
            {missing.length > 0 && (
              <p class="card warn" role="status">
                The clients of broker {missing.join(", ")} are missing: it does not respond, or cannot list them.
              </p>
            )}
            <Table
              name="clients"
              hasFilter
              rows={clients}
              keyOf={(one) => JSON.stringify([one.user, one.clientId, one.address, one.library])}
              columns={[
                { title: "User", value: (one) => one.user, class: "name" },
                { title: "Client ID", value: (one) => one.clientId, class: "name" },
                { title: "Address", value: (one) => one.address, class: "wide" },
                { title: "Library", value: (one) => one.library, class: "wide" },
                { title: "In", value: (one) => one.bytesInPerSecond, format: byteRate },
                { title: "Out", value: (one) => one.bytesOutPerSecond, format: byteRate },
                { title: "Throttled", value: (one) => one.throttleMs || null, format: duration, class: "wide" },
                { title: "Topics", value: (one) => one.topics.join(", "), class: "wide clip quarter" },
              ]}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}
