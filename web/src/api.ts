import createClient from "openapi-fetch";
import type { components, paths } from "./schema";

/** The types of the REST API, generated from its OpenAPI document. */
export type Schema = components["schemas"];
export type Container = Schema["ContainerResponse"];
export type Migration = Schema["MigrationResponse"];

export class APIError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Waits out an election. Status 503 means that nothing was changed, so the request may be repeated. */
async function fetchWithRetry(request: Request): Promise<Response> {
  for (let retries = 10; ; retries--) {
    const response = await fetch(request.clone());
    if (response.status !== 503 || retries === 0) return response;
    await sleep(1000);
  }
}

export const api = createClient<paths>({ fetch: fetchWithRetry });

/** Fires "expired" when the master no longer knows the session. */
export const session = new EventTarget();

type Answer<T> = { data?: T; error?: Schema["Problem"]; response: Response };

/** The body of a successful answer. Any other answer is thrown as an APIError. */
export async function ok<T>(request: Promise<Answer<T>>): Promise<T> {
  const { data, error, response } = await request.catch(() => {
    throw new APIError(0, "The master does not answer. Check the connection, or open another master's page.");
  });
  if (response.ok && data !== undefined) return data;
  if (response.status === 401) session.dispatchEvent(new Event("expired"));
  throw new APIError(response.status, error?.detail ?? `The master answered with status ${response.status}.`);
}

export const onContainer = (container: string) => ({ params: { path: { container } } });
export const onNode = (node: string) => ({ params: { path: { node } } });
export const onID = (id: string) => ({ params: { path: { id } } });

/** Resolves with the container's record once `done` accepts it. `done` may throw. */
export async function awaitContainer(ctid: string, done: (c: Container) => boolean): Promise<Container> {
  for (;;) {
    const c = await ok(api.GET("/v1/containers/{container}", onContainer(ctid)));
    if (done(c)) return c;
    await sleep(500);
  }
}
