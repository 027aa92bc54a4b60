/** The names of the operator commands. They are separate from the commands, which the CLI imports only when one runs. */
export const OPERATOR_COMMAND_NAMES = [
  "inspect",
  "list",
  "ban",
  "block",
  "unban",
  "unblock",
  "reset",
  "override",
  "top-up",
  "set-count",
  "refund",
  "export",
  "import",
  "prune",
  "change",
  "usage",
] as const;

export const isOperatorCommand = (
  name: string | undefined,
): name is (typeof OPERATOR_COMMAND_NAMES)[number] => OPERATOR_COMMAND_NAMES.some((known) => known === name);
