/// Something that seeds are meant to reach. A run of seeds prints the count of each, so that it shows when
/// they pass only because little happens.
package enum Milestone: String, CaseIterable, Sendable {
    // Where jobs run
    case stores
    case brokers
    case clusters

    // What they compute
    case steps
    case ownTopics
    case windowResults
    case joinedPairs
    case unmatchedRecords
    case timers
    case lateRecords
    case deadLetters
    case outerJoins
    case aggregates
    case severalThreads

    // What moves their time
    case futureRecords
    case futureRecordsWithTolerance
    case quietResults
    case resultsByTheClock
    case resultsAtTheEnd

    // What happens to them
    case kills
    case powerCuts
    case longPauses
    case outages
    case deployments
    case rolledInstances
    case waitsForAnotherShape
    case waitsForOpenTransactions

    // Restores
    case restoredDisks
    case restoredStates
    case restoredInputs
    case restoredOutputs
    case restoredPositions
    case continuedAfterRestore
    case resetsAfterRestore

    // A replicated state
    case wipedDisks
    case unknownOutcomes
    case retries
    case stopsOfOldVersions
    case leases
    case lostLeases

    // A standby
    case lostSites
    case plannedSwitches
    case waysBack
    case setAsideTails

    /// Its name in words.
    package var label: String {
        rawValue.map { $0.isUppercase ? " " + $0.lowercased() : "\($0)" }.joined()
    }
}
