/** What a hub knows about the KEY_SECRET of the isolates that connect to it. */
export interface SecretRecord {
  /** The name of the isolates' first rule. */
  readonly rule: string;
  /** The fingerprint of the secret that the latest isolate had. */
  readonly id: string;
  /** When the first isolate with that secret connected, as Unix time in milliseconds. */
  readonly since: number;
  readonly previousId: string | undefined;
}
