// One test for each outcome that Elenchus must tell apart under node:test.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { beforeEach, describe, test } from "node:test";
import shop from "./shop.js";

beforeEach(() => shop.open());

test("pass", async () => {
  assert.ok((await shop.count("pass")) > 0);
});

test.skip("skip", () => {});

test("assertion", async () => {
  assert.equal(await shop.count("assertion"), 0);
});

test("lost connection", async () => {
  assert.ok((await shop.count("lost")) > 0);
});

test("programming error", () => {
  shop.total({});
});

test("server error", async (t) => {
  const server = createServer((_, response) => response.writeHead(shop.checkout().status).end());
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const response = await fetch(`http://127.0.0.1:${server.address().port}`);
  assert.ok(response.ok, `the shop answered ${response.status}`);
});

test("wrong amount", () => {
  assert.equal(500, 400, "the status is 503, not 200");
});

test("driver timeout", () => shop.nextOrder());

test("own timer", () => shop.reserve());

test("slow test", { timeout: 50 }, () => shop.hang());

describe("a suite", () => {
  beforeEach(() => shop.hang(), { timeout: 60 });
  test("slow hook", () => {});
});

describe("another suite", () => {
  beforeEach(() => Promise.reject("test timed out after 5ms"));
  test("thrown text", () => {});
});
