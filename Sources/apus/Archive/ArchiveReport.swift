internal import ApusAdministration
internal import ApusPrimitives
internal import ApusWireProtocol

/// Shows a cluster's archive, or the plan of a restore, topic by topic.
struct ArchiveReport {
    private struct Totals {
        let topic: String
        let partitions: Int64
        let offsets: Int64
        let bytes: Int64
        let waitingBytes: Int64
        let waitingMilliseconds: Int64

        init(_ topic: String, _ parts: [ManageArchiveResponse.Partition]) {
            self.topic = topic
            partitions = Int64(parts.count)
            offsets = parts.total { max($0.endOffset, 0) - max($0.startOffset, 0) } ?? .max
            bytes = parts.total { $0.size } ?? .max
            waitingBytes = parts.total { $0.waitingBytes } ?? .max
            waitingMilliseconds = parts.map(\.waitingMs).max() ?? 0
        }
    }

    private let response: ManageArchiveResponse
    private let isPlan: Bool
    private let topics: [Totals]

    /// - Parameter response: may name a topic several times.
    init(_ response: ManageArchiveResponse, isPlan: Bool) {
        self.response = response
        self.isPlan = isPlan
        topics = Dictionary(grouping: response.topics) { $0.name.exact }.sorted { $0.key < $1.key }
            .map { Totals($0.key.text, $0.value.flatMap(\.partitions)) }
    }

    private var written: String? {
        response.catalogTimeMs < 0 ? nil : UTCTime.text(Timestamp(response.catalogTimeMs))
    }

    func write(_ session: ClusterSession) {
        let output = session.output
        if session.usesJSON { return writeJSON(output) }
        guard !response.folder.isEmpty else {
            return output.write(
                line: "\(response.location) is unused, because no topic is tiered yet")
        }
        let place =
            "\(response.location)  folder \(response.folder)  catalog \(response.catalogNumber)"
        let state =
            isPlan ? "written \(written ?? "-")  groups \(response.groupCount)" : response.state
        output.write(line: "\(place)  \(state)")
        let heads =
            ["TOPIC", "PARTITIONS", "OFFSETS", "SIZE"] + (isPlan ? [] : ["WAITING", "BEHIND"])
        var table = Table(heads, rightAligned: Set(1..<heads.count))
        for one in topics {
            let cells = [
                one.topic, "\(one.partitions)", "\(one.offsets)",
                Cell.bytes(one.bytes).shown(isHuman: true),
                Cell.bytes(one.waitingBytes).shown(isHuman: true),
                "\(one.waitingMilliseconds / 1000) s",
            ]
            table.add(Array(cells.prefix(heads.count)))
        }
        table.write(to: output)
        if isPlan { output.write(line: "what changes or does not come back:") }
        for warning in response.warnings {
            output.write(line: isPlan ? "- \(warning)" : warning, isPlan ? nil : .red)
        }
    }

    private func writeJSON(_ output: Output) {
        var object = JSONObject(output)
        object.add("location", response.location)
        object.add("folder", response.folder)
        object.add("catalog", response.catalogNumber)
        if isPlan {
            object.add("written", written)
            object.add("groups", Int64(response.groupCount))
        } else {
            object.add("state", response.state)
        }
        object.add("topics", each: topics) { one in
            var entry = JSONObject(output)
            entry.add("topic", one.topic)
            entry.add("partitions", one.partitions)
            entry.add("offsets", one.offsets)
            entry.add("bytes", one.bytes)
            if !isPlan {
                entry.add("waitingBytes", one.waitingBytes)
                entry.add("behindMs", one.waitingMilliseconds)
            }
            entry.end(line: false)
        }
        if isPlan {
            object.add("lost", each: response.lostRanges) { range in
                var entry = JSONObject(output)
                entry.add("topic", range.topic)
                entry.add("partition", Int64(range.partition))
                entry.add("start", range.startOffset)
                entry.add("end", range.endOffset)
                entry.end(line: false)
            }
        }
        object.add(isPlan ? "losses" : "problems", each: response.warnings) { output.writeJSON($0) }
        object.end()
    }
}
