internal import ApusPrimitives

/// Counts what a query has passed over, so that no result is silently incomplete. It has one entry for each place in
/// the query's text at most.
final class Troubles {
    enum Key: Hashable {
        case failure(TextPlace)
        case mismatch(TextPlace)
        case unknownName(TextPlace, Name)
        case unreadable(topic: String)
        case keyless(topic: String)
        case ambiguous(slot: Int)
        case tombstones, nullKeys
    }

    private var entries: [(count: Int, reported: Int, sentence: (Int) -> String)] = []
    private var indexes: [Key: Int] = [:]

    /// Counts it, if it has happened before. Returns whether it has.
    func countAgain(_ key: Key) -> Bool {
        guard let index = indexes[key] else { return false }
        entries[index].count += 1
        return true
    }

    func has(_ key: Key) -> Bool { indexes[key] != nil }

    /// - Parameter sentence: is given the count. Only the first one for a key is kept.
    func note(_ key: Key, _ sentence: @escaping (Int) -> String) {
        if countAgain(key) { return }
        indexes[key] = entries.count
        entries.append((1, 0, sentence))
    }

    /// The sentences that are new, or whose count has grown tenfold since they were last taken.
    func takeNew() -> [String] {
        entries.indices.filter { entries[$0].count >= 10 * entries[$0].reported }.map { index in
            entries[index].reported = entries[index].count
            return entries[index].sentence(entries[index].count)
        }
    }
}

/// The memory that a query holds on to, by estimate.
struct MemoryBudget {
    let limit: Int
    /// What raises the limit.
    let setting: String
    var used = 0

    /// - Parameter what: such as "its groups".
    mutating func take(_ bytes: Int, for what: StaticString, at place: TextPlace) throws(SQLError) {
        used += bytes
        guard used > limit else { return }
        let size = limit < 1 << 20 ? limit.counted("byte") : "\(limit >> 20) MiB"
        throw SQLError(
            "the query needs more than \(size) for \(what); narrow it, or raise \(setting)",
            at: place, .memoryLimit)
    }
}
