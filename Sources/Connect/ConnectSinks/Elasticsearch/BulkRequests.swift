internal import ApusConnectData
internal import ApusEvents
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives

/// Sends changes in bulk requests, one at a time, until each is written, has met a higher version, or is refused.
///
/// Invariant: a change is reported as refused only after all earlier ones are reported.
final class BulkRequests {
    enum Outcome {
        case written(hasReplaced: Bool)
        case outversioned(by: Int64)
        case refused(reason: String)
    }

    private typealias Response = SearchServers.Response

    /// An outage is shown after so long, however many tries are left.
    private static let patienceMilliseconds: Int64 = 20_000
    /// After so many responses with status 500, a document is to blame if its index takes others and its shard answers a probe.
    private static let triesBesideOthers = 4
    /// Likewise, if only one of the two holds.
    private static let triesAlone = 15
    private static let mostIndices = 4096

    private let batchSize: Int
    /// It is less than `batchSize` after the server has found a request too large.
    private(set) var mostChanges: Int
    private let servers: SearchServers
    private let runtime: EventRuntime
    private let retries: Int
    private let firstPause: Int
    private var rest: ArraySlice<DocumentChange> = []
    /// The change that has last got status 500, and how often it has.
    private var suspect = (number: -1, tries: 0)
    /// The size of the next request, while the change that gives a whole request status 500 is searched.
    private var narrowed: Int?
    /// Whether each index has an ingest pipeline.
    private var pipelines: [ExactString: Bool] = [:]

    init(_ settings: SettingsReader, to servers: SearchServers) {
        self.servers = servers
        runtime = settings.host.runtime
        batchSize = min(
            settings.integer(
                "batch.size", default: 2000, in: 1...1_000_000, "The most changes in a request."),
            10_000)
        mostChanges = batchSize
        retries = settings.integer(
            "max.retries", default: 5, in: 0...Int.max, "Further tries before an outage is shown.")
        firstPause = settings.integer(
            "retry.backoff.ms", default: 100, in: 0...Int(Int32.max),
            "The first pause between them.")
    }

    func send(_ changes: [DocumentChange], report: (DocumentChange, Outcome) async throws -> Void)
        async throws
    {
        var numbered = changes
        for index in numbered.indices { numbered[index].number = index }
        rest = DocumentChange.merging(numbered)[...]
        suspect = (-1, 0)
        defer { rest = [] }
        var failures = 0
        var since = runtime.now
        while !rest.isEmpty {
            let before = rest.count
            do { try await sendSome(report) } catch let error as ConnectError
                where error.kind == .outage && rest.count >= before
            {
                failures += 1
                let isLong = runtime.now.milliseconds(since: since) >= Self.patienceMilliseconds
                if isLong || failures > min(retries, 10) { throw error }
                try await pause(after: failures)
                continue
            } catch let error as ConnectError where error.kind == .outage {
                try await pause(after: 1)
            }
            failures = 0
            since = runtime.now
        }
    }

    private func pause(after failures: Int) async throws {
        try await runtime.sleep(milliseconds: min(Int64(firstPause) << (failures - 1), 2000))
    }

    // MARK: Requests

    /// Sends the first changes, and removes those that are settled.
    private func sendSome(_ report: (DocumentChange, Outcome) async throws -> Void) async throws {
        var seen: Set<DocumentChange.Target> = []
        let batch = Array(
            rest.prefix(narrowed.take() ?? mostChanges).prefix {
                !$0.needsCondition || seen.insert($0.target).inserted
            })
        let probed = batch.filter(\.needsCondition)
        var probes = try await probe(probed)[...]
        var body = ByteWriter()
        var count = 0
        for change in batch {
            var condition: DocumentChange.Condition?
            if change.needsCondition {
                let found = probes.removeFirst()
                condition = try await self.condition(of: change, found)
                // The changes before it go first.
                if condition == nil, count > 0 { break }
                guard condition != nil else {
                    let later = Array(zip(probed.dropFirst(), probes))
                    return try await settleUnsent(change, found, before: later, report)
                }
            }
            change.write(on: condition, into: &body)
            count += 1
        }
        let response = try await servers.bulk(body.finish(), fields: ["status", "error"])
        guard response.status == 413 || response.status == 500 else {
            return try await settle(try response.items(count: count), report)
        }
        if response.status == 500 {
            guard try await answersProbe(for: batch[0]) else {
                throw ConnectError(.outage, "a bulk request gets \(response.summary)")
            }
            if count == 1 { try await suspectFirst(response, tries: Self.triesAlone, report) }
            if count > 1 { narrowed = count / 2 }
            return
        }
        // If one document is the cause, the others need no smaller requests.
        mostChanges = count == 1 ? batchSize : count / 2
        if count == 1 { try await refuseFirst(because: "it is too large for the server", report) }
    }

    private func probe(_ changes: [DocumentChange]) async throws -> [Response] {
        try await servers.results(
            of: changes.map(\.target.probe)[...],
            fields: ["status", "error", "_seq_no", "_primary_term"])
    }

    /// Whether the document's shard works.
    private func answersProbe(for change: DocumentChange) async throws -> Bool {
        try await probe([change]).allSatisfy { !$0.mayPass }
    }

    /// nil if the change cannot be sent.
    private func condition(of change: DocumentChange, _ found: Response) async throws
        -> DocumentChange.Condition?
    {
        if found.isMissingDocument {
            return change.unchangedField != nil ? nil : change.hasConflicted ? .deleted : .unknown
        }
        guard found.isSuccess, let number = found.json["_seq_no"]?.int64,
            let term = found.json["_primary_term"]?.int64
        else { return nil }
        if change.action == .update, try await hasPipeline(change.target.index) {
            return .storedBehindPipeline
        }
        return .stored(sequenceNumber: number, primaryTerm: term)
    }

    /// It is true also if the user may not see the index's settings.
    private func hasPipeline(_ index: ExactString) async throws -> Bool {
        if let known = pipelines[index] { return known }
        let target = "/\(HTTPAddress.escaped(index.text))/_settings/index.*_pipeline"
        let response = try await servers.call("GET", target)
        let found = response.json.members?.contains {
            $0.value["settings"]?.members?.isEmpty == false
        }
        if pipelines.count >= Self.mostIndices { pipelines = [:] }
        pipelines[index] = found == true || response.status == 403
        return pipelines[index] == true
    }

    // MARK: Results

    private func settleUnsent(
        _ change: DocumentChange, _ found: Response, before later: [(DocumentChange, Response)],
        _ report: (DocumentChange, Outcome) async throws -> Void
    ) async throws {
        if found.isMissingDocument, let field = change.unchangedField {
            let refusal = StandIns.refusal(of: field, advice: ", and the index lacks its document")
            return try await refuseFirst(because: refusal.description, report)
        }
        if found.isSuccess {
            throw ConnectError(
                .failure,
                "upserts need a server that returns sequence numbers; use write.method=insert")
        }
        _ = try await settleFirst(failedWith: found, before: later, report)
    }

    /// After an item that may pass, all later ones are sent again too, which keeps each document's changes in order.
    ///
    /// - Parameter results: those of the first changes.
    private func settle(
        _ results: [Response], _ report: (DocumentChange, Outcome) async throws -> Void
    ) async throws {
        let sent = Array(rest.prefix(results.count))
        // These have missed their conditions.
        var again: [DocumentChange] = []
        var hasAdvanced = false
        defer { rest.insert(contentsOf: again, at: rest.startIndex) }
        for (place, result) in results.enumerated() {
            var change = sent[place]
            if result.isSuccess || change.action == .delete && result.status == 404 {
                try await report(rest.removeFirst(), .written(hasReplaced: result.status == 200))
                hasAdvanced = true
            } else if change.needsCondition, result.status == 409 || result.isMissingDocument {
                // The first conflict with a deleted document is expected.
                hasAdvanced = hasAdvanced || !change.hasConflicted
                change.hasConflicted = true
                again.append(change)
                rest.removeFirst()
            } else if result.status == 409, change.version != nil, let stored = result.storedVersion
            {
                try await report(rest.removeFirst(), .outversioned(by: stored))
                hasAdvanced = true
            } else if !again.isEmpty {
                break
            } else {
                let later = zip(sent[(place + 1)...], results[(place + 1)...])
                guard try await settleFirst(failedWith: result, before: later, report) else {
                    return
                }
                hasAdvanced = true
            }
        }
        guard !hasAdvanced, let change = again.first else { return }
        throw ConnectError(
            .outage, "somebody else keeps changing a document of the index \(change.target.index)")
    }

    /// Returns whether the first change is gone, and the next ones are still in their places.
    ///
    /// - Parameter later: the request's later changes, with their results.
    private func settleFirst(
        failedWith result: Response, before later: some Sequence<(DocumentChange, Response)>,
        _ report: (DocumentChange, Outcome) async throws -> Void
    ) async throws -> Bool {
        guard let change = rest.first else { return false }
        let problem = Self.problem(of: change, result)
        if result.blamesDocument {
            try await refuseFirst(because: problem, report)
            return change.parts.isEmpty
        }
        if result.status == 500 {
            let others = later.filter { $0.0.target.index == change.target.index }.map(\.1)
            let othersPass = others.contains { $0.isSuccess || $0.isMissingDocument }
            let shardWorks = try await answersProbe(for: change)
            // If several fail and none passes, the cause is more likely in the index, such as its pipeline.
            if othersPass || shardWorks && !others.contains(where: { $0.status == 500 }) {
                let tries = othersPass && shardWorks ? Self.triesBesideOthers : Self.triesAlone
                try await suspectFirst(result, tries: tries, report)
                return false
            }
        }
        // Without a version, a conflict means that somebody else has written at the same moment.
        let mayPass = result.mayPass || result.status == 409 && change.version == nil
        throw ConnectError(mayPass ? .outage : .failure, problem)
    }

    /// Waits for the first change's next try, or refuses it if it has had so many.
    private func suspectFirst(
        _ result: Response, tries: Int, _ report: (DocumentChange, Outcome) async throws -> Void
    ) async throws {
        guard let change = rest.first else { return }
        suspect = (change.number, suspect.number == change.number ? suspect.tries + 1 : 1)
        if suspect.tries < tries { return try await pause(after: suspect.tries) }
        let reason = "\(Self.problem(of: change, result)), at each of \(suspect.tries) tries"
        suspect = (-1, 0)
        try await refuseFirst(because: reason, report)
    }

    /// A merged change is taken apart instead, to find the record that is to blame.
    private func refuseFirst(
        because reason: String, _ report: (DocumentChange, Outcome) async throws -> Void
    ) async throws {
        let change = rest.removeFirst()
        if change.parts.isEmpty { return try await report(change, .refused(reason: reason)) }
        rest = (change.parts + rest).sorted { $0.number < $1.number }[...]
    }

    private static func problem(of change: DocumentChange, _ result: Response) -> String {
        "the index \(change.target.index) responds with \(result.summary)"
    }
}
