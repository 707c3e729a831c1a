// One test for each outcome that Elenchus must tell apart under Jest.
const shop = require("./shop.js");

beforeEach(() => shop.open());

test("pass", async () => {
  expect(await shop.count("pass")).toBeGreaterThan(0);
});

test.skip("skip", () => {});

test("assertion", async () => {
  expect(await shop.count("assertion")).toBe(0);
});

test("lost connection", async () => {
  expect(await shop.count("lost")).toBeGreaterThan(0);
});

test("programming error", () => {
  shop.total({});
});

test("server error", () => {
  expect(shop.checkout().status).toBe(200);
});

test("wrong amount", () => {
  expect(500).toBe(400);
});

test("driver timeout", () => shop.nextOrder());

test("own timer", () => shop.reserve());

test("slow test", () => shop.hang(), 50);

describe("a suite", () => {
  beforeEach(() => shop.hang(), 50);
  test("slow hook", () => {});
});

test("thrown text", () => Promise.reject("Exceeded timeout of 5 s for the seat"));
