/** The page's address and account. Addresses are fragments, so the console also works under a proxy's path. */

import { createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import type { Account, Need, Right } from "../api.ts";

export const AccountContext = createContext<Account | null>(null);

export function useAccount(): Account {
  return useContext(AccountContext)!;
}

export function onCluster(operation: Right): Need {
  return { operation, type: "cluster" };
}

export function link(...path: (string | number)[]): string {
  return `#/${path.map(encodeURIComponent).join("/")}`;
}

/** Returns the parts of the current address. */
export function usePath(): string[] {
  const [, setHash] = useState("");
  useEffect(() => {
    const update = () => setHash(location.hash);
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  try {
    return location.hash.slice(2).split("?")[0].split("/").map(decodeURIComponent);
  } catch {
    return [""];
  }
}
