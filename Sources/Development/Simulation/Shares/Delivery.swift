internal import ApusPrimitives

/// The time for which one process leads a partition without a break, named by its first leader epoch.
struct LeaderTerm: Equatable {
    let node: Int
    let run: UInt64
    let epoch: LeaderEpoch
}

/// A ShareFetch or ShareAcknowledge, as far as it concerns one partition.
struct ShareExchange {
    let member: String
    let sent: MonotonicTime
    /// Who was asked; nil unless it led by the newest metadata and knew it. A leader that was replaced delivers from
    /// memory until it learns of that.
    let leader: LeaderTerm?
    /// The same, but nil unless the broker certainly handled the request in that term.
    var term: LeaderTerm?
    /// Whether the broker has had no reason yet to end the session.
    let isSessionIntact: () -> Bool
}

/// One delivery of one record to a member.
final class Delivery {
    let partition: Int
    let offset: Int64
    let count: Int16
    let isControl: Bool
    let fetch: ShareExchange
    let received: MonotonicTime
    /// The broker must not take the record back before this time, while the session and the term last.
    var lockedUntil: MonotonicTime

    init(
        partition: Int, offset: Int64, count: Int16, isControl: Bool, fetch: ShareExchange,
        received: MonotonicTime,
        lockedUntil: MonotonicTime
    ) {
        (self.partition, self.offset, self.count) = (partition, offset, count)
        self.isControl = isControl
        (self.fetch, self.received, self.lockedUntil) = (fetch, received, lockedUntil)
    }

    /// Whether the member certainly held the record from its delivery until `time`.
    func isHeld(until time: MonotonicTime, in term: LeaderTerm?) -> Bool {
        term != nil && fetch.term == term && lockedUntil > time && fetch.isSessionIntact()
    }
}
