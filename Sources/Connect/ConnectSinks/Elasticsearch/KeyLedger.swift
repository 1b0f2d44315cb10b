internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// Keeps a key's older changes from replacing its newer ones after added partitions have moved the key. Offsets of two
/// partitions cannot be compared, so the records' times decide.
///
/// While a `RepartitionWatch` is on, a hidden index has an entry for each key. Its external version is the `Stamp` of the
/// key's last change. So one write both notes a change and learns of a later one, whichever instance has had that.
///
/// Bound: a topic's entries are deleted when its watch ends. If the index cannot be used, memory has the last 100,000 or more.
final class KeyLedger {
    enum Verdict {
        case write
        /// A later change has replaced all that it would write.
        case outdated
        /// It is an upsert, and the later one has other fields.
        case partlyOutdated
    }

    /// 42 bits of time, 10 of the partition, and 11 of a hash of an upsert's fields. That is 0 if nothing else stays.
    private struct Stamp {
        let version: Int64

        var time: Int64 { version >> 21 }
        var partition: Int64 { (version >> 11) & 1023 }
        var fields: Int64 { version & 2047 }

        init(version: Int64) { self.version = version }

        init?(_ change: DocumentChange) {
            let time = change.origin.raw.timestamp
            guard change.hasKey, time >= 0, time < 1 << 42 else { return nil }
            var fields: Int64 = 0
            if change.action == .update, let document = change.document {
                let names = (try? JSONValue(document))?.members?.names.sorted() ?? []
                fields = Int64(Bytes(names.joined(separator: "\n")).murmur2 % 2047) + 1
            }
            let partition = Int64(change.origin.partition.partition % 1024)
            version = (time << 21) | (partition << 11) | fields
        }
    }

    private typealias Entry = (place: Int, id: String, owner: String, stamp: Stamp)

    private static let index = "apus-sink-keys"
    private static let generationSize = 100_000

    private let servers: SearchServers
    private var watch = RepartitionWatch()
    /// nil until it is first needed.
    private var hasIndex: Bool?
    /// Two generations, by ids of ASCII digits.
    private var newer: [String: Int64] = [:]
    /// The keys are ASCII.
    private var older: [String: Int64] = [:]

    init(on servers: SearchServers) { self.servers = servers }

    /// A rebalance may have come from added partitions.
    func reopen() { watch = RepartitionWatch() }

    /// Notes the changes, and returns a verdict for each.
    func judge(_ changes: [DocumentChange], _ context: any SinkContext) async throws -> [Verdict] {
        var verdicts = [Verdict](repeating: .write, count: changes.count)
        var owners: [ExactString: String] = [:]
        for topic in changes.filter(\.hasKey).map(\.origin.partition.topic).exactSet {
            guard try await watch.isWatching(topic.text, context) else { continue }
            owners[topic] = RepartitionWatch.identity(of: [context.name, topic.text])
        }
        if owners.isEmpty { return verdicts }
        let entries = changes.enumerated().compactMap { place, change -> Entry? in
            let (source, target) = (change.origin.partition, change.target)
            guard let owner = owners[source.topic.exact], let stamp = Stamp(change) else {
                return nil
            }
            let names = [owner, source.topicID, target.index.text, target.id.text]
            return (place, RepartitionWatch.identity(of: names), owner, stamp)
        }
        let found = try await noteInIndex(entries, context) ?? noteInMemory(entries)
        for case (let entry, let version?) in zip(entries, found) {
            let (own, last) = (entry.stamp, Stamp(version: version))
            guard last.partition != own.partition, last.time > own.time else { continue }
            let isCovered = last.fields == 0 || last.fields == own.fields
            verdicts[entry.place] = isCovered ? .outdated : .partlyOutdated
        }
        return verdicts
    }

    /// Deletes the entries of this connector's topics whose watches are over. What it fails to delete does no harm.
    func review(_ context: any SinkContext) async throws {
        for topic in try await watch.takeEnded(context) where hasIndex == true {
            let owner = RepartitionWatch.identity(of: [context.name, topic])
            let query: JSONValue = ["query": ["term": ["owner": .string(owner)]]]
            let target =
                "/\(Self.index)/_delete_by_query?conflicts=proceed&wait_for_completion=false"
            _ = try await servers.call("POST", target, body: query.bytes())
        }
    }

    /// For each entry, the stored version if that is higher. It is nil if the index cannot be used.
    private func noteInIndex(_ entries: [Entry], _ context: any SinkContext) async throws
        -> [Int64?]?
    {
        if hasIndex == nil { try await createIndex(context) }
        guard hasIndex == true else { return nil }
        let items = entries.map { entry in
            let head =
                #""_index":"\#(Self.index)","_id":"\#(entry.id)","version":\#(entry.stamp.version)"#
            return Bytes(
                #"{"index":{\#(head),"version_type":"external_gte"}}\#n{"owner":"\#(entry.owner)"}\#n"#
            )
        }
        let results = try await servers.results(of: items[...], fields: ["status", "error"])
        guard let failed = results.first(where: { !$0.isSuccess && $0.storedVersion == nil }) else {
            return results.map(\.storedVersion)
        }
        if failed.mayPass {
            throw ConnectError(.outage, "the index \(Self.index) responds with \(failed.summary)")
        }
        giveUpIndex(after: failed, context)
        return nil
    }

    private func createIndex(_ context: any SinkContext) async throws {
        let definition: JSONValue = [
            "settings": ["index.hidden": true, "index.auto_expand_replicas": "0-1"],
            "mappings": ["properties": ["owner": ["type": "keyword"]]],
        ]
        let created = try await servers.call("PUT", "/" + Self.index, body: definition.bytes())
        hasIndex = true
        if created.isSuccess || created.errorType == "resource_already_exists_exception" { return }
        giveUpIndex(after: created, context)
    }

    private func giveUpIndex(after response: SearchServers.Response, _ context: any SinkContext) {
        hasIndex = false
        context.warn(
            "the sink cannot use the index \(Self.index) (\(response.summary)), so it orders the changes of keys that "
                + "added partitions have moved only from memory; let its user create and write that index"
        )
    }

    private func noteInMemory(_ entries: [Entry]) -> [Int64?] {
        entries.map { entry in
            if newer.count >= Self.generationSize { older = exchange(&newer, with: [:]) }
            let last = newer[entry.id] ?? older[entry.id]
            newer[entry.id] = max(last ?? 0, entry.stamp.version)
            return last
        }
    }
}
