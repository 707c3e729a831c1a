// One test for each outcome that Elenchus must tell apart under node:test.
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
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
