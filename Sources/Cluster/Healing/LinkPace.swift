/// How quickly the broker's own link carries bytes.
///
/// A frame that arrives slowly may have a slow sender, so it is only a reason to measure. The broker then times an echo from
/// two peers. The quicker one counts, so a peer's link is not taken for its own.
///
/// States: *idle*; *measuring*; *resting* after an echo, so that echoes take little of a link that is narrow for everyone.
package struct LinkPace: Sendable {
    package internal(set) var waits = WatchedPart()
    package private(set) var needsEcho = false
    /// A follower has said that a frame from this broker arrives slowly.
    var hasSlowFollower = false
    private var wasMeasuring = false
    private var rest = HealingLimits.echo

    mutating func tick(_ echo: ProbeWait, hasSlowFrames: Bool) {
        let hasReason = hasSlowFrames || hasSlowFollower
        hasSlowFollower = false
        rest.relax()
        if hasReason || wasMeasuring { rest.prolong(by: 0) }
        if wasMeasuring, !echo.isRunning { rest.raise() }
        needsEcho = hasReason && !echo.isRunning && !rest.isRaised
        wasMeasuring = needsEcho || echo.isRunning
        // An overdue echo stays in the mean during the rest, or else a peer with the same trouble would blame its own link.
        let isLong = echo.milliseconds / 1000 >= HealingLimits.hangTicks
        waits.addSecond(
            waiting: echo.isRunning || isLong && rest.isRaised ? echo.milliseconds : 0,
            isOverdue: echo.isRunning && isLong)
    }
}
