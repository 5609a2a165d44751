// The API's paged lists.
import { useState } from "preact/hooks";
import { api, type Container, type Node, ok } from "./api";
import { usePoll } from "./hooks";

type Paging = { page_size: number; page_token: string };
export type Pages<T> = (paging: Paging) => Promise<{ rows: T[]; next: string }>;

export async function allPages<T>(pages: Pages<T>): Promise<T[]> {
  const all: T[] = [];
  let page_token = "";
  do {
    const { rows, next } = await pages({ page_size: 1000, page_token });
    all.push(...rows);
    page_token = next;
  } while (page_token);
  return all;
}

export const containerPages =
  (filter: { node?: string; search?: string } = {}): Pages<Container> =>
  async (paging) => {
    const page = await ok(api.GET("/v1/containers", { params: { query: { ...filter, ...paging } } }));
    return { rows: page.containers, next: page.next_page_token };
  };

export const nodePages: Pages<Node> = async (query) => {
  const page = await ok(api.GET("/v1/nodes", { params: { query } }));
  return { rows: page.nodes, next: page.next_page_token };
};

/** The rows of a table: the first page, until the table asks for the rest. */
export function useListing<T>(pages: Pages<T>, key = "") {
  const [wholeFor, setWholeFor] = useState<string>();
  const whole = wholeFor === key;
  const load = async () => ({
    key,
    ...(whole ? { rows: await allPages(pages), next: "" } : await pages({ page_size: 100, page_token: "" })),
  });
  const { data, error } = usePoll(load, `${whole} ${key}`);
  return { rows: data?.rows, error, loading: data?.key !== key, loadRest: data?.next ? () => setWholeFor(key) : undefined };
}
