/// How quickly the broker's own link carries bytes.
///
/// A frame that arrives slowly may have a slow sender, so it is only a reason to measure. The broker then times an echo from
/// two peers, and the quicker one counts. If that is overdue, the link is narrow only if most peers have just timed quick ones.
///
/// States: *idle*; *measuring*; *resting* after an echo, so that echoes take little of a link that is narrow for everyone.
/// A narrow link is idle and shows no slow frames, so after its back-off only a quick echo clears it.
package struct LinkPace: Sendable {
    package private(set) var needsEcho = false
    /// A follower has said that a frame from this broker arrives slowly.
    var hasSlowFollower = false
    /// A peer's echo takes long, and it wants to compare.
    var isAsked = false
    private var echo = ProbeWait()
    /// An echo that a peer has asked for makes nobody else time one, or else they would never end.
    private var isOwnEcho = false
    private var freshTicks = 0
    private var rest = HealingLimits.echo
    private var suspicion = HealingLimits.slowPart

    /// The longest echo since the link was found narrow; nil unless it is.
    package private(set) var narrowMilliseconds: Int64?

    /// What the peers are told; nil unless the echo is recent. A long one counts for the whole rest.
    package var echoMilliseconds: Int64? {
        freshTicks > 0 || isLong && (echo.isRunning || rest.isRaised) ? echo.milliseconds : nil
    }

    /// The peers are asked to time echoes early, so that they have them when this one is overdue.
    package var wantsEchoes: Bool { isOwnEcho && echo.ticks >= HealingLimits.undecidedSeconds }

    private var isLong: Bool { echo.milliseconds / 1000 >= HealingLimits.hangTicks }
    private var isOverdue: Bool { echo.isRunning && isLong }

    mutating func tick(_ seen: WorkWaits) {
        let hasEnded = (needsEcho || echo.isRunning) && !seen.echo.isRunning
        echo = seen.echo
        freshTicks = hasEnded ? HealingLimits.freshEchoTicks : freshTicks - 1
        if echo.isRunning || seen.roundTripMilliseconds == nil { freshTicks = 0 }
        if isOverdue { suspicion.prolong(by: HealingLimits.slowPoints) } else { suspicion.relax() }
        let distance = HealingLimits.echoRoundTrips * (seen.roundTripMilliseconds ?? 0)
        let isQuick =
            !isLong && echo.milliseconds - distance < HealingLimits.clearingEchoMilliseconds
        let isWell = !suspicion.isRaised && freshTicks > 0 && isQuick
        narrowMilliseconds = isWell ? nil : narrowMilliseconds.map { max($0, echo.milliseconds) }
        let hasReason =
            narrowMilliseconds == nil ? seen.hasSlowFrames || hasSlowFollower : !suspicion.isRaised
        rest.relax()
        if hasReason || hasEnded || echo.isRunning { rest.prolong(by: 0) }
        if hasEnded { rest.raise() }
        if !echo.isRunning { isOwnEcho = hasReason && !rest.isRaised }
        needsEcho = !echo.isRunning && (isOwnEcho || isAsked && echoMilliseconds == nil)
        hasSlowFollower = false
        isAsked = false
    }

    /// - Parameter peers: their `echoMilliseconds`.
    mutating func compare(with peers: [Int64?]) {
        if narrowMilliseconds == nil, isOverdue,
            peers.most({ $0 < HealingLimits.quickEchoMilliseconds })
        {
            suspicion.raise()
            narrowMilliseconds = echo.milliseconds
        } else if peers.most({ $0 / 1000 >= HealingLimits.hangTicks }) {
            suspicion.clear()
            narrowMilliseconds = nil
        }
    }
}
