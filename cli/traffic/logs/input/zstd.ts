/**
 * Decompresses a zstd stream. Node's decoder stops after the first frame and silently ignores the rest, but
 * concatenated files and files compressed by several threads have many frames.
 */
import { pipeline } from "node:stream";
// Use a namespace import. A named import that an older Node lacks would crash the command at startup.
import * as zlib from "node:zlib";

/** Undefined if this version of Node has no zstd decoder. */
const { createZstdDecompress } = zlib as Partial<typeof zlib>;

export const decompressZstd = createZstdDecompress && decodeFrames;

async function* decodeFrames(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const source = bytes[Symbol.asyncIterator]();
  /** Chunks that the decoder has not consumed yet, whether or not they have been fed to it. */
  const pending: Buffer[] = [];
  let isEnd = false;
  let pulling: Promise<void> | undefined;
  const pullChunk = async (): Promise<void> => {
    const { value, done } = await source.next();
    pulling = undefined;
    if (done) {
      isEnd = true;
    } else {
      pending.push(value);
    }
  };
  while (!isEnd || pending.length > 0) {
    const decoder = zlib.createZstdDecompress();
    let fedChunks = 0;
    let releasedBytes = 0;
    async function* feed(): AsyncGenerator<Buffer> {
      for (;;) {
        while (fedChunks > 0 && releasedBytes + (pending[0]?.length ?? 0) <= decoder.bytesWritten) {
          releasedBytes += pending.shift()?.length ?? 0;
          fedChunks--;
        }
        const next = pending[fedChunks];
        if (next !== undefined) {
          fedChunks++;
          yield next;
        } else if (isEnd) {
          return;
        } else {
          pulling ??= pullChunk();
          await pulling;
        }
      }
    }
    yield* pipeline(feed(), decoder, () => {});
    // The frame has ended. A chunk that is still being read belongs to the next frame.
    await pulling;
    let consumedBytes = decoder.bytesWritten - releasedBytes;
    while (pending[0] !== undefined && consumedBytes >= pending[0].length) {
      consumedBytes -= pending.shift()?.length ?? 0;
    }
    if (pending[0] !== undefined) {
      pending[0] = pending[0].subarray(consumedBytes);
    }
    if (pending.length === 0 && !isEnd) {
      await pullChunk();
    }
  }
}
