/**
 * The method names that the build shortens. Minifiers keep every property name, because they cannot know who reads it.
 *
 * Warning: the build renames every property with one of these names. No message, row or public type may have one.
 */
const METHODS = [
  // LeaseTable and SlotQueue
  "clearReservations closeSilentReservations getAbandonedLeases getAssumedUsage getBrieflyWaitingCost getNewUsage getNextCheckAt",
  "getOpenCharges getOpenChargesEnd getPotentialUsage getReservedUsage getUsageAfterLostGrants getWaitingCost grantWaiting",
  "hasRevocableLeases",
  // LeaseState and BlockState
  "clearDenials expireOwnerVersion getBlockedUntil getKnownRetryAt getReportDueAt isEstimateCurrent isUndeniedSince",
  "needsRevalidation onLocalDenial rememberDenial scheduleReturn startLeaseRequest suspendAllowance updateLowWaterMark",
  "wasJustExhausted",
  // LeaseBalance, LocalLimits and the sender of lease requests
  "confirmsTooLarge getFallbackReserved getLeasableSince getNextActionAt getOpenReserved getRefillLeadMs getReservableUntil",
  "hasPermanentOverride hasReservations hasRunningRequests hasUnreturnedLease hasWithdrawnCall isAnnouncedOnly markUnreachable",
  "reserveForFallback reserveUntilResponse scheduleReport shouldBeReplaced",
  // Limiter and the objects' stores
  "deleteLimitedClients eraseEndedReasons listChargePeers listIncompleteRules onPassiveReport readNewestBans selectUncounted",
  "settleReservations waitForNetworks",
  // ClientStore and RequestDecider
  "countInTable decideEarly findLastPlan getClaimEnd getOrCreateRecord getRecordAt invalidateBlocks isAllowanceSuspended",
  "listLongLeases releaseEarly resumeWithoutCalls tryFirstCall",
];

export const INTERNAL_NAMES: RegExp = new RegExp(`^(${METHODS.join(" ").replaceAll(" ", "|")})$`);
