import assert from "node:assert/strict";
import { test } from "node:test";
import { bytes, duration, exactSize, instant, parseNumber, parseSize } from "../src/format";

test("sizes are read as people write them", () => {
  for (const text of ["1536M", " 1536m ", "1.5 GiB", "1.5gb", "1572864K", "1610612736B"]) assert.equal(parseSize(text), 1610612736, text);
  for (const text of ["", "512", "-1G", "1,5G", "1e3M", "G", "1 GiBs"]) assert.throws(() => parseSize(text), /not a size/, text);
  for (const text of ["", "-1", "1,5", "0x10"]) assert.throws(() => parseNumber(text), /not a number/, text);
});

test("a size survives the form that shows it", () => {
  for (let seed = 1, i = 0; i < 1000; i++) {
    seed = (seed * 48271) % 2147483647;
    const n = (seed % 5000) * 2 ** (seed % 40);
    assert.equal(parseSize(exactSize(n)), n);
  }
});

test("figures are short", () => {
  assert.deepEqual([0, 1023, 1536, 2 ** 30].map(bytes), ["0 B", "1023 B", "1.5 KiB", "1 GiB"]);
  assert.deepEqual([0, 40e3, 100e6, 1.5e9, 119.9e9].map(duration), ["0 ms", "0.04 ms", "100 ms", "1.5 s", "2 min 0 s"]);
  assert.equal(instant("1970-01-01T01:00:01.0005+01:00"), 1000.5);
});
