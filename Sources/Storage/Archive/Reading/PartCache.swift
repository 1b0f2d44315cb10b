internal import ApusObjectStorage
internal import ApusPrimitives

/// A range of an object, and how to check and decode it.
struct PartRequest: Sendable {
    struct Place: Sendable, Hashable {
        let key: String
        let range: Range<Int>
    }

    let place: Place
    /// The size of an object that is read whole is not known. Any other part fills its range.
    let isWhole: Bool
    let decode: @Sendable (Bytes) throws(ArchiveError) -> any Sendable

    var expectedBytes: Int { isWhole ? min(place.range.count, 64 << 10) : place.range.count }
}

/// The checked parts of objects that all readers of a process share. Objects never change, so a part is
/// never stale. Those who need the same part share one request, and no request is cancelled.
///
/// Bounds: half of `limit` for requests under way, and the rest for parts, the least recently used of which
/// go first. At most `waiterLimit` wait.
final class PartCache: Sendable {
    private struct Slot {
        let part: any Sendable
        let cost: Int
        var lastUse: Int
    }

    private struct State {
        var slots: [PartRequest.Place: Slot] = [:]
        var loads: [PartRequest.Place: [ArchiveCompletion<any Sendable>]] = [:]
        /// By key, the ranges that are in `slots` or in `loads`.
        var ranges: [String: [Range<Int>]] = [:]
        var cost = 0
        var uses = 0
        var waiters = 0

        mutating func forget(_ place: PartRequest.Place) {
            ranges[place.key]?.removeAll { $0 == place.range }
            if ranges[place.key]?.isEmpty == true { ranges[place.key] = nil }
        }
    }

    private static let waiterLimit = 65_536
    /// What a part costs besides its bytes.
    private static let slotBytes = 256

    let transfers: Transfers
    let readers: ActiveReaders
    private let state = Guarded(State())
    private let store: any ObjectStore
    private let partLimit: Int

    init(_ store: any ObjectStore, limit: Int, clock: any Clock, after: @escaping ArchiveTimer) {
        self.store = store
        partLimit = limit - limit / 2
        transfers = Transfers(capacity: limit / 2, clock: clock, after: after)
        readers = ActiveReaders(clock: clock)
    }

    var cost: Int { state.withLock { $0.cost } }

    /// How large a range can be if none is to push out another before that has been read. A reader uses three: the
    /// one in which a batch begins, the one in which it ends, and the next.
    var fairRangeBytes: Int { partLimit / (3 * max(readers.count, 1)) }

    /// The ranges of an object that hold `position`, and are in memory or on their way.
    func ranges(of key: String, holding position: Int) -> [Range<Int>] {
        state.withLock { $0.ranges[key]?.filter { $0.contains(position) } ?? [] }
    }

    func part(at place: PartRequest.Place) -> (any Sendable)? {
        state.withLock { state in
            state.uses += 1
            state.slots[place]?.lastUse = state.uses
            return state.slots[place]?.part
        }
    }

    /// - Parameter isOptional: fails with `busy` if the part is being loaded already.
    func load(
        _ request: PartRequest, isOptional: Bool, then: @escaping ArchiveCompletion<any Sendable>
    ) {
        let place = request.place
        let (result, isFirst) = state.withLock {
            state -> (Result<any Sendable, ArchiveError>?, Bool) in
            if let slot = state.slots[place] { return (.success(slot.part), false) }
            let isFirst = state.loads[place] == nil
            guard state.waiters < Self.waiterLimit, isFirst || !isOptional else {
                return (.failure(.busy), false)
            }
            state.waiters += 1
            if isFirst { state.ranges[place.key, default: []].append(place.range) }
            state.loads[place, default: []].append(then)
            return (nil, isFirst)
        }
        if let result { return then(result) }
        guard isFirst else { return }
        transfers.start(weight: request.expectedBytes) { [self] in
            transfers.charge(bytes: request.expectedBytes)
            store.get(place.key, range: place.range) { self.finish(request, $0) }
        }
    }

    private func finish(_ request: PartRequest, _ result: Result<ObjectData, ObjectStoreError>) {
        let (place, size) = (request.place, (try? result.get().count) ?? 0)
        let part = Result { () throws(ArchiveError) -> any Sendable in
            let data = try result.mapError { ArchiveError.store($0) }.get()
            guard size == place.range.count || (request.isWhole && size < place.range.count) else {
                throw .damaged(
                    key: place.key,
                    reason:
                        "\(size) bytes came for \(place.range.count) at \(place.range.lowerBound)"
                )
            }
            return try request.decode(data.bytes)
        }
        let loaded = try? part.get()
        let waiters = state.withLock { state in
            let waiters = state.loads.removeValue(forKey: place) ?? []
            state.waiters -= waiters.count
            if let loaded { insert(loaded, cost: size + Self.slotBytes, at: place, &state) }
            if state.slots[place] == nil { state.forget(place) }
            return waiters
        }
        transfers.count(bytes: loaded == nil ? nil : size)
        transfers.finish(weight: request.expectedBytes)
        for waiter in waiters { waiter(part) }
    }

    private func insert(
        _ part: any Sendable, cost: Int, at place: PartRequest.Place, _ state: inout State
    ) {
        guard cost <= partLimit else { return }
        if state.cost + cost > partLimit {
            // An eighth more than is needed, so that not every insertion sorts.
            let target = partLimit - max(cost, partLimit / 8)
            for (old, slot) in state.slots.sorted(by: { $0.value.lastUse < $1.value.lastUse }) {
                if state.cost <= target { break }
                state.slots[old] = nil
                state.forget(old)
                state.cost -= slot.cost
            }
        }
        state.uses += 1
        state.slots[place] = Slot(part: part, cost: cost, lastUse: state.uses)
        state.cost += cost
    }
}
