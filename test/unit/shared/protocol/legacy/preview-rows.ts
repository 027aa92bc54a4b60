/** Rows that the real owners of two commits have written, under a limit of 5 in 60 s. Never regenerate them with newer code. */
import { epochMs } from "../../../../../shared/time.ts";

const bytes = (base64: string): Uint8Array => Uint8Array.from(atob(base64), (text) => text.charCodeAt(0));

/** Rows of 314bc4d with usage in two windows. `counts` is what that commit reads from them at `now`, and then every 10 s. */
export const WINDOW_COUNTER_ROWS = [
  {
    algorithm: "sliding-window",
    now: epochMs(1_700_000_070_000),
    counts: [5, 4, 4, 3, 3, 2, 2, 1, 1, 0, 0, 0, 0],
    row: bytes(
      "kwLeAAija2V52SAwMDExMjIzMzQ0NTU2Njc3ODg5OWFhYmJjY2RkZWVmZqZwb2xpY3neAAandmVyc2lvbrAwMTIzNDU2Nzg5" +
        "YWJjZGVmpG5hbWWlbG9naW6pYWxnb3JpdGhtrnNsaWRpbmctd2luZG93pWxpbWl0Bal0aHJlc2hvbGQBpGdyaWTeAAKobGVu" +
        "Z3RoTXPN6mCob2Zmc2V0TXMAqWNsYWltZWRCeaNMSFKlZXBvY2gBpW1ldGVy3gAFpndpbmRvd84BsFUWp2N1cnJlbnQDqHBy" +
        "ZXZpb3VzA6RmaWxsAKZmaWxsQXQApGJhc2UAp3NvdXJjZXOSlqMwLjHLQni8/mSpAADOAbBVFgECy0J4vP5kqQAAlqMxLjHL" +
        "Qni8/mbbgADOAbBVFgIBy0J4vP5m24AArHBlbmFsdHlVbnRpbADLQni8/oyzAAA=",
    ),
  },
  {
    algorithm: "fixed-window",
    now: epochMs(1_700_000_070_000),
    counts: [4, 4, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
    row: bytes(
      "kwLeAAija2V52SAwMDExMjIzMzQ0NTU2Njc3ODg5OWFhYmJjY2RkZWVmZqZwb2xpY3neAAandmVyc2lvbrAwMTIzNDU2Nzg5" +
        "YWJjZGVmpG5hbWWlbG9naW6pYWxnb3JpdGhtrGZpeGVkLXdpbmRvd6VsaW1pdAWpdGhyZXNob2xkAaRncmlk3gACqGxlbmd0" +
        "aE1zzepgqG9mZnNldE1zAKljbGFpbWVkQnmjTEhSpWVwb2NoAaVtZXRlct4ABaZ3aW5kb3fOAbBVFqdjdXJyZW50BKhwcmV2" +
        "aW91cwOkZmlsbACmZmlsbEF0AKRiYXNlAKdzb3VyY2VzkpajMC4xy0J4vP5nlwAAzgGwVRYCAstCeLz+Z5cAAJajMS4xy0J4" +
        "vP5m24AAzgGwVRYCActCeLz+ZtuAAKxwZW5hbHR5VW50aWwAy0J4vP6MswAA",
    ),
  },
  {
    algorithm: "token-bucket",
    now: epochMs(1_700_000_070_000),
    counts: [3, 3, 2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0],
    row: bytes(
      "kwLeAAija2V52SAwMDExMjIzMzQ0NTU2Njc3ODg5OWFhYmJjY2RkZWVmZqZwb2xpY3neAAandmVyc2lvbrAwMTIzNDU2Nzg5" +
        "YWJjZGVmpG5hbWWlbG9naW6pYWxnb3JpdGhtrHRva2VuLWJ1Y2tldKVsaW1pdAWpdGhyZXNob2xkAaRncmlk3gACqGxlbmd0" +
        "aE1zzepgqG9mZnNldE1zAKljbGFpbWVkQnmjTEhSpWVwb2NoAaVtZXRlct4ABaZ3aW5kb3fOAbBVFqdjdXJyZW50BKhwcmV2" +
        "aW91cwOkZmlsbM4AAr8gpmZpbGxBdMtCeLz+Z5cAAKRiYXNlAKdzb3VyY2VzkpajMC4xy0J4vP5nlwAAzgGwVRYCAstCeLz+" +
        "Z5cAAJajMS4xy0J4vP5m24AAzgGwVRYCActCeLz+ZtuAAKxwZW5hbHR5VW50aWwAy0J4vP6MswAA",
    ),
  },
];

/** A row of 3700643, a second after it has granted 1 to one of its own isolates and 3 to an isolate of 314bc4d. */
export const UNREPORTED_GRANTS = {
  now: epochMs(1_700_000_041_000),
  row: bytes(
    "kwLeAAqja2V52SA0ZDk2NzI4MzM3Yjg3NWM5ZTc3ZmJiNzM5YTYxODQ4N6Zwb2xpY3neAAandmVyc2lvbrA2OGNhOWNhYzFi" +
      "NDViNWJipG5hbWWlbG9naW6pYWxnb3JpdGhtrnNsaWRpbmctd2luZG93pWxpbWl0BaRncmlk3gACqGxlbmd0aE1zzepgqG9m" +
      "ZnNldE1zAKl0aHJlc2hvbGQBqWNsYWltZWRCeaNMSFKlZXBvY2gBrHBlbmFsdHlVbnRpbAClbWV0ZXLeAAOmd2luZG93zgGw" +
      "VRanY3VycmVudASocHJldmlvdXMApGJhc2UEp3NvdXJjZXORlqNmLjEBzgGwVRYDAMtCeLz+YEQAAKVzbG90c94AAqdhZnRl" +
      "ck1zkKVjb3N0c5Cmc2hhcmVzkpiyYWFhYWFhYWFhYWFhYWFhMS4xAQAAy0J4vP5u6gAAy0J4vP5gRAAAy0J4vP5gRAAAAZis" +
      "Zi4xOjI4MzMzMzM0AQAAy0J4vP5u6gAAy0J4vP5gRAAAy0J4vP5gRAAAA8tCeLz+m1kAAA==",
  ),
};
