internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Sends changes of heads to the controller, many in one request, until each is answered. One loop owns it.
///
/// One request is under way at a time. Bound: one waiting change for each partition; of two Trims the
/// higher one stays.
final class HeadChanges {
    typealias Change = AlterArchivesRequest.Change
    /// The completion gets nil if there is no response.
    typealias Send =
        @Sendable ([Change], @escaping @Sendable (AlterArchivesResponse?) -> Void) -> Void

    enum Clearance { case granted, later, denied }

    private struct Key: Hashable {
        let topic: TopicID
        let partition: Int32
    }
    private struct Entry {
        let change: Change
        let done: (_ isAccepted: Bool) -> Void

        var key: Key { Key(topic: change.topicId, partition: change.partitionIndex) }
    }

    private static let requestLimit = 5000

    private let scope: Scope
    private let send: Send
    private let pause: Int64
    private let clear: (@escaping (Clearance) -> Void) -> Void
    private var waiting = PlacedMap<Key, Entry>()
    private var isBusy = false
    private var backoff = Backoff(100...5000)

    /// - Parameters:
    ///   - pause: milliseconds from a response to the next request.
    ///   - clear: is asked before each request. If it denies it, the changes count as refused.
    init(
        in scope: Scope, send: @escaping Send, pause: Int64 = 0,
        clear: @escaping (@escaping (Clearance) -> Void) -> Void = { $0(.granted) }
    ) {
        self.scope = scope
        self.send = send
        self.pause = pause
        self.clear = clear
    }

    /// - Parameter done: is not called for a change that a later one replaces.
    func add(_ change: Change, done: @escaping (_ isAccepted: Bool) -> Void) {
        keep(Entry(change: change, done: done))
        if isBusy { return }
        isBusy = true
        // Those of the same turn share the request.
        scope.schedule(after: 0) { [self] in sendNext() }
    }

    /// Releases the completions.
    func removeAll() { waiting = PlacedMap() }

    private func keep(_ entry: Entry, isEarlier: Bool = false) {
        if let other = waiting[entry.key]?.change {
            let new = entry.change
            let areTrims =
                new.action == ArchiveAction.trim.rawValue && new.archiveId == other.archiveId
                && new.leaderEpoch == other.leaderEpoch
            if areTrims ? new.startOffset < other.startOffset : isEarlier { return }
        }
        waiting.insert(entry, forKey: entry.key)
    }

    private func sendNext() {
        isBusy = !waiting.isEmpty
        guard isBusy else { return }
        let entries = Array(waiting.values.prefix(Self.requestLimit))
        for entry in entries { waiting.removeValue(forKey: entry.key) }
        clear { [self] clearance in
            switch clearance {
            case .later: retry(entries)
            case .denied: finish(entries, accepted: entries.map { _ in false })
            case .granted:
                send(entries.map(\.change), scope.callback { [self] in handle($0, to: entries) })
            }
        }
    }

    private func handle(_ response: AlterArchivesResponse?, to entries: [Entry]) {
        guard let response, response.errorCode == 0, response.errorCodes.count == entries.count
        else { return retry(entries) }
        finish(entries, accepted: response.errorCodes.map { $0 == 0 })
    }

    private func finish(_ entries: [Entry], accepted: [Bool]) {
        backoff.reset()
        for (entry, isAccepted) in zip(entries, accepted) { entry.done(isAccepted) }
        scope.schedule(after: pause) { [self] in sendNext() }
    }

    private func retry(_ entries: [Entry]) {
        for entry in entries { keep(entry, isEarlier: true) }
        scope.schedule(after: backoff.next()) { [self] in sendNext() }
    }
}

extension AlterArchivesRequest.Change {
    init(
        _ action: ArchiveAction, _ head: ArchiveHead, of partition: Partition, in epoch: LeaderEpoch
    ) {
        self.init()
        (topicId, partitionIndex) = (partition.topicID, partition.id.partition.rawValue)
        (leaderEpoch, self.action) = (epoch.rawValue, action.rawValue)
        self.head = head
    }
}
