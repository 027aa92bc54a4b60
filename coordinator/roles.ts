/**
 * The roles of one Durable Object. The object's name determines which role it is called in:
 *
 *     a region, such as weur        hub        `hub-role.ts`
 *     accuracy:<rule version>       auditor    the accuracy plug-in
 *     usage:<a or b>:<rule name>    collector  the usage plug-in
 *     any other name                owner      `owner-role.ts`
 *
 * Each role is created on first use, so an owner does not pay for the others.
 */
import type { Env } from "../platform/env.ts";
import { SWEEP_INTERVAL } from "../shared/owner/accounts.ts";
import { REGIONS } from "../shared/places/region.ts";
import { epochMs } from "../shared/time.ts";
import { Alarm } from "./alarm.ts";
import { HubRole } from "./hub/hub-role.ts";
import { hasDataRows } from "./kv.ts";
import {
  findRolePlugin,
  hasReports,
  hasUsageTables,
  ROLE_PLUGINS,
  type RolePluginName,
} from "./missing-plugins.ts";
import { getObjectName, requireName, storeName } from "./object-name.ts";
import { OwnerRole } from "./owner/owner-role.ts";
import type { ObjectHost, PluginRole } from "./plugin.ts";
import { deleteExpiredUsage, eraseUsage } from "./plugin-data/removed-plugins.ts";
import type { ObjectPluginSet } from "./plugin-set.ts";

export class ObjectRoles {
  readonly plugins: ObjectPluginSet;
  readonly #host: ObjectHost;
  readonly #pluginRoles: Partial<Record<RolePluginName, PluginRole | undefined>> = {};
  #owner: OwnerRole | undefined;
  #hub: HubRole | undefined;
  #isNamed = false;

  constructor(ctx: DurableObjectState, env: Env, plugins: ObjectPluginSet) {
    this.#host = { ctx, env, alarm: new Alarm(ctx.storage) };
    this.plugins = plugins;
  }

  get owner(): OwnerRole {
    this.#host.alarm.restore(SWEEP_INTERVAL);
    this.#owner ??= new OwnerRole(this.#host, this.plugins);
    return this.#owner;
  }

  /** Returns the hub role. Aborts an object that does not know its name. */
  get hub(): HubRole {
    // Restore the alarm with the long default delay. Some rows of a hub never expire, so a short delay would add a scan
    // each time that the hub wakes up.
    this.#host.alarm.restore();
    if (!this.#isNamed) {
      // Without plug-ins, a hub writes nothing until it has a ban or a rule change to store.
      if (this.plugins.isEmpty) {
        requireName(this.#host);
      } else {
        storeName(this.#host);
      }
      this.#isNamed = true;
    }
    return this.#loadHub();
  }

  /** A hub that has hibernated is loaded only if the socket holds unwritten reports (`plugins/metrics/parked-reports.ts`). */
  onSocketClose(socket: WebSocket): void {
    const holdsReports = this.#hub === undefined && Array.isArray(socket.deserializeAttachment());
    (holdsReports ? this.#loadHub() : this.#hub)?.onSocketClose(socket);
  }

  #loadHub(): HubRole {
    this.#hub ??= new HubRole(this.#host, this.plugins);
    return this.#hub;
  }

  /** Returns a plug-in's role, or `undefined` if the object lacks the plug-in. */
  findRole(name: RolePluginName): PluginRole | undefined {
    this.#host.alarm.restore(SWEEP_INTERVAL);
    this.#pluginRoles[name] ??= this.plugins.get(name)?.createRole?.(this.#host);
    return this.#pluginRoles[name];
  }

  /** Deletes all data about a client in this collector, auditor or hub. Returns the number of deleted entries. */
  async forget(names: readonly string[], objectName?: string): Promise<number> {
    this.#host.name ??= objectName;
    const plugin = findRolePlugin(getObjectName(this.#host));
    if (plugin === undefined) {
      return this.hub.forget(names);
    }
    const role = this.findRole(plugin);
    if (role !== undefined) {
      return role.deleteClient(names);
    }

    const { ctx, alarm } = this.#host;
    if (plugin === "usage") {
      return hasUsageTables(ctx.storage) ? eraseUsage(ctx.storage, names, epochMs(Date.now())) : 0;
    }
    // Only the plug-in can take one client out of its statistics, and no decision depends on them.
    if (hasDataRows(ctx.storage)) {
      await alarm.deleteWithStorage();
    }
    return 0;
  }

  /** Handles a hub's alarm. Skips the name check, because an object woken by an alarm may not know its name. */
  handleHubAlarm(): Promise<void> {
    return this.#host.alarm.run(() => this.#cleanUpHub());
  }

  #cleanUpHub(): Promise<void> {
    // The next call has to store the name again, because a hub without data deletes its name too.
    this.#isNamed = false;
    return this.#loadHub().handleAlarm();
  }

  /** Handles the alarm of an object that may have any role. */
  handleAlarm(): Promise<void> {
    return this.#host.alarm.run(() => this.#routeAlarm());
  }

  async #routeAlarm(): Promise<void> {
    const { ctx, alarm } = this.#host;
    // A hub is recognized by its name or by its reports. An object woken by an alarm may not know its name, and the
    // storage of a hub from before version 0.1.0 lacks it.
    const name = getObjectName(this.#host);
    if (REGIONS.some((region) => region === name) || hasReports(ctx.storage)) {
      return this.#cleanUpHub();
    }

    for (const plugin of ROLE_PLUGINS) {
      if (await this.findRole(plugin)?.handleAlarm()) {
        return;
      }
    }

    if (this.findRole("usage") === undefined && hasUsageTables(ctx.storage)) {
      const now = epochMs(Date.now());
      return deleteExpiredUsage(ctx.storage, now) ? alarm.scheduleCleanup(now) : alarm.deleteWithStorage();
    }

    // The owner deletes the whole storage if it finds no account. That includes an auditor without its plug-in, whose alarm
    // is never later than its expiry.
    return this.owner.handleAlarm();
  }
}
