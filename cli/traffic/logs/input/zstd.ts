/** Decompresses a zstd stream. Node's own decoder needs Node 22.15, and stops after the first frame. */
import { Decompress, ZstdErrorCode } from "fzstd";

/** The decoder expands all that it is given at once, so small slices keep the memory use bounded. */
const SLICE_BYTES = 4_096;

export async function* decompressZstd(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const output: Buffer[] = [];
  const decoder = new Decompress((block) => output.push(Buffer.from(block)));
  const decompress = (slice: Uint8Array, isLast: boolean): readonly Buffer[] => {
    try {
      decoder.push(slice, isLast);
    } catch (error) {
      // Use the codes of zlib, so that both formats are reported alike.
      const isTruncated = Object(error).code === ZstdErrorCode.UnexpectedEOF;
      throw Object.assign(new Error("invalid zstd data"), {
        code: isTruncated ? "Z_BUF_ERROR" : "Z_DATA_ERROR",
      });
    }
    return output.splice(0);
  };

  for await (const chunk of bytes) {
    for (let start = 0; start < chunk.length; start += SLICE_BYTES) {
      yield* decompress(chunk.subarray(start, start + SLICE_BYTES), false);
    }
  }
  yield* decompress(new Uint8Array(), true);
}
