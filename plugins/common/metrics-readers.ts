/** Who can read a Worker's metrics. Without a reader, a small site would pay half of its bill for rows that nobody sees. */

import { type Env, getDataset } from "../../platform/env.ts";
import { isSecretBinding } from "../../shared/rules/variables/variable-kinds.ts";
import { VIEW_TOKEN_NAMES } from "../../shared/rules/variables/variable-table.ts";
import { normalizeToken } from "../api/auth/admin-token.ts";

export const hasViewToken = (env: Env): boolean =>
  VIEW_TOKEN_NAMES.some((name) => normalizeToken(env[name]) !== undefined || isSecretBinding(env[name]));

export const hasMetricsReader = (env: Env): boolean => hasViewToken(env) || getDataset(env) !== undefined;
