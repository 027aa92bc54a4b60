/** The button that removes a ban or an override. It asks first, because a removed entry cannot be restored. */
import type { VNode } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ErrorText, handleSubmit, ignoreDoubleClick } from "./common.tsx";
import { useTask } from "./context.ts";

interface RemoveButtonProps {
  /** The button's name for screen readers. */
  readonly label: string;
  /** Such as `ban of acme under api`. */
  readonly entry: string;
  /** The entry's end and its reason. */
  readonly details: string;
  remove(): Promise<void>;
}

export function RemoveButton(props: RemoveButtonProps): VNode {
  const [isAsking, setAsking] = useState(false);
  return (
    <>
      <button type="button" aria-label={props.label} aria-haspopup="dialog" onClick={() => setAsking(true)}>
        Remove
      </button>
      {isAsking && <RemoveDialog {...props} onClose={() => setAsking(false)} />}
    </>
  );
}

function RemoveDialog({ entry, details, remove, onClose }: RemoveButtonProps & { onClose(): void }): VNode {
  const task = useTask(`The removal of the ${entry} failed`);
  const titleId = useId();
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const close = (): void => dialog.current?.close();
  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={onClose}>
      <form class="form" onSubmit={handleSubmit(() => task.run(() => remove().then(close)))}>
        <h2 id={titleId}>Remove the {entry}?</h2>
        <p>{details}</p>
        <ErrorText text={task.error} />
        <div class="actions">
          <button
            type="submit"
            class="primary danger"
            aria-disabled={task.isRunning}
            onClick={ignoreDoubleClick}
          >
            Confirm removal
          </button>
          {/* With the focus here, a second Enter removes nothing. */}
          <button type="button" autofocus onClick={({ detail }) => detail > 1 || close()}>
            Cancel
          </button>
        </div>
      </form>
    </dialog>
  );
}
