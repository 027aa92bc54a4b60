/** The frame of the side panel, and the frame of the forms in it. */
import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { CloseButton, ErrorText, handleSubmit, NoticeLine, OperatorField } from "./common.tsx";
import { type Task, useDashboard, useFocusOnMount } from "./context.ts";

interface PanelProps {
  readonly title: ComponentChildren;
  readonly subtitle: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Panel({ title, subtitle, children }: PanelProps): VNode {
  const { store } = useDashboard();
  const heading = useFocusOnMount<HTMLHeadingElement>();

  // `useEffect` runs only after the panel is painted, so it would miss a quick Escape.
  useLayoutEffect(() => {
    const closeOnEscape = ({ key }: KeyboardEvent): void => {
      if (key === "Escape" && document.querySelector("dialog[open]") === null) {
        store.closePanel();
      }
    };
    addEventListener("keydown", closeOnEscape);
    return () => removeEventListener("keydown", closeOnEscape);
  }, [store]);

  return (
    <aside id="panel" class="panel" aria-labelledby="panel-title">
      <header>
        <div>
          <h2 id="panel-title" ref={heading} tabIndex={-1}>
            {title}
          </h2>
          <p class="subtitle">{subtitle}</p>
        </div>
        <CloseButton label="Close" onClick={() => store.closePanel()} />
      </header>
      <NoticeLine />
      {children}
    </aside>
  );
}

interface ActionFormProps {
  readonly title: string;
  readonly hint: string;
  readonly submitLabel: string;
  readonly isDangerous: boolean;
  readonly task: Task;
  readonly children?: ComponentChildren;
  submit(): Promise<void>;
  /** Called after a successful submission, and on Cancel. */
  onClose(): void;
}

export function ActionForm({
  title,
  hint,
  submitLabel,
  isDangerous,
  task,
  children,
  submit,
  onClose,
}: ActionFormProps): VNode {
  const form = useFocusOnMount<HTMLFormElement>();
  return (
    <form
      class="form action-form"
      ref={form}
      tabIndex={-1}
      aria-label={title}
      onSubmit={handleSubmit(() => task.run(() => submit().then(onClose)))}
    >
      <div>
        <h3>{title}</h3>
        <p class="hint">{hint}</p>
      </div>
      {children}
      <OperatorField />
      <ErrorText text={task.error} />
      <div class="actions">
        <button
          type="submit"
          class={isDangerous ? "primary danger" : "primary"}
          aria-disabled={task.isRunning}
        >
          {submitLabel}
        </button>
        <button type="button" onClick={onClose}>
          Cancel
        </button>
      </div>
    </form>
  );
}
