// Compiled by .ci/javascript, never run: the types as an ES module sees them.
import { Broker, Refused, explore } from "sordini";

await explore({ seeds: 5 }, async (sordini) => {
  const broker: Broker = await sordini("orders:3:3", "invoices", { nodes: 3 });
  const fault = await broker.fault({ delay: "1s" }, { api: ["Fetch", "Produce"], for: "2s" });
  const hits: number = await fault.hits();
  await broker.produce("orders", `${hits}`, Buffer.from("b"), { key: "k", value: null });
  sordini.after(() => broker.cut([1, 2]));
  // @ts-expect-error: no such effect
  await broker.fault("explode");
  // @ts-expect-error: no such option
  await sordini("orders", { replicas: 3 });
}).catch((error: unknown) => error instanceof Refused && error.status.toFixed());
