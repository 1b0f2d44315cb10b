/// The thresholds of self-healing. A tick is a second, and counting ticks keeps a paused process from blaming others.
package enum HealingLimits {
    package static let tickMilliseconds: Int64 = 1000

    // MARK: This broker

    /// A wait of so many ticks is a hang.
    package static let hangTicks = 4
    /// After so many, the broker asks to be fenced. Housekeeping gets longer, because no write waits for it.
    package static let (fenceTicks, housekeepingTicks) = (9, 30)
    /// A broker that has been cut off for so many ticks asks to be fenced too.
    static let cutOffTicks = 3
    /// A second with a shorter wait is not slow.
    static let slowMilliseconds: Int64 = 500
    /// A slow second adds the first number of points. A part is suspect at the second, and never has more than the third.
    static let (slowPoints, suspectPoints, mostPoints) = (4, 36, 48)
    /// A mean wait mostly depends on so many seconds.
    static let meanSeconds = 16.0
    /// With such a mean wait, the broker's own waits can explain a late Fetch. A sync that takes so long is slow.
    static let noticeableMilliseconds: Int64 = 100
    /// The health check names a disk at the first number of `SyncPace`'s points. It never has more than the second.
    static let slowSyncPoints = (10, 12)
    /// A longer pause of the process counts as one of so many seconds.
    static let longestPause: Int64 = 60
    /// After so many surveys without a quorum, the broker takes its work back. An election takes fewer.
    static let surveysWithoutQuorum = 5
    /// While a wait of 2 s or more has lasted for these ticks, it may yet turn out to be a stall.
    package static let (undecidedSeconds, undecidedTicks) = (2, 1...4)
    /// A link is suspect if so many bytes take `hangTicks` to a peer and back. That is about 1 Mbit/s.
    package static let echoBytes = 256 << 10
    /// A pulse is sent after so many ticks. Its bytes fill a jumbo frame.
    package static let (pulseTicks, pulseBytes) = (3, 9000)
    /// A broker with a narrow link disconnects its clients a second time after so many ticks.
    static let sheddingTicks = 3
    /// If the first bytes return within these milliseconds, the others are spared.
    package static let (echoSampleBytes, echoSampleMilliseconds): (Int, Int64) = (32 << 10, 300)
    /// TCP starts slowly, so an echo takes so many round trips even on a wide link.
    static let echoRoundTrips: Int64 = 10
    /// A narrow link is cleared by a whole echo that takes less than this, without those round trips.
    static let clearingEchoMilliseconds: Int64 = 2000
    /// An echo that takes less time shows that a link is well, and does so for so many ticks.
    static let (quickEchoMilliseconds, freshEchoTicks): (Int64, Int) = (1000, 3)

    // MARK: Other brokers

    /// A follower pauses if it has not fetched for so many ticks. Each costs as much as four steady ticks make up for.
    static let (pauseTicks, pauseCost) = (2, 4)
    /// Unsteady links are reported for so much longer, because after a handover the successor has yet to notice them.
    static let reportTicks = 10
    /// A leader that has not responded for the first number of ticks is probed. After the second it is unreachable.
    static let (doubtTicks, unreachableTicks) = (2, 4)
    /// The controller has so many ticks to take up an offer before silent followers are evicted.
    static let offerTicks = 3

    // MARK: Back-offs

    static let slowPart = Suspicion(backOff: 20...640, memory: 640)
    static let probation = Suspicion(backOff: 5...40, memory: 300)
    /// A full directory is checked for room after this. A quota can fail writes while the disk reports free space.
    static let fullDirectory = Suspicion(backOff: 1...32, memory: 32)
    /// The rest after an echo. It grows while frames stay slow, because slow clients look the same.
    static let echo = Suspicion(backOff: 4...32, memory: 32)
    static let offer = Suspicion(backOff: 1...32, memory: 120)
}
