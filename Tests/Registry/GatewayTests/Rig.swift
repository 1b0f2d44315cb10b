import ApusJSONText
import ApusPrimitives
import ApusSchemas

@testable import ApusGateway

/// One registry over a list of records, without a broker.
struct Rig {
    var rules = RegistryRules(parser: ParsedSchemaCache())
    private(set) var replica = LogReplica()
    private(set) var log: [StoredRecord] = []

    var state: RegistryState { replica.state }

    @discardableResult mutating func store(_ key: String, _ value: String?) -> SkippedRecord? {
        store(StoredRecord(key: Bytes(key), value: value.map { Bytes($0) }))
    }

    /// Stores a version as another registry would.
    @discardableResult mutating func store(
        _ subject: String, _ version: Int, id: Int, _ schema: String, key: String? = nil,
        more: JSONMembers = JSONMembers()
    ) -> SkippedRecord? {
        var value = more
        (value["id"], value["schema"]) = (.integer(id), .string(schema))
        let usual = #"{"keytype":"SCHEMA","subject":"\#(subject)","version":\#(version),"magic":1}"#
        return store(key ?? usual, JSONValue.object(value).compact)
    }

    private mutating func store(_ record: StoredRecord) -> SkippedRecord? {
        log.append(record)
        return replica.replay(record, at: replica.position)
    }

    /// "id 1 version 2", the deleted versions, the settings, or the code of the error.
    @discardableResult mutating func apply(_ change: Change) -> String {
        var draft = Draft(state, rules: rules)
        draft.decide(change)
        for record in draft.records { _ = store(record) }
        switch draft.outcomes[0] {
        case .success(.registered(let version)): return "id \(version.id) version \(version.number)"
        case .success(.deleted(let numbers)): return "\(numbers)"
        case .success(.settings(let members)): return JSONValue.object(members).compact
        case .failure(let error): return "\(error.code)"
        }
    }

    @discardableResult mutating func register(
        _ subject: String, _ text: String, _ more: JSONMembers = JSONMembers()
    )
        throws -> String
    {
        var body = more
        body["schema"] = .string(text)
        return apply(.register(try Submission(body, subject: Subject(subject))))
    }

    mutating func destroy(_ subject: String) {
        for isPermanent in [false, true] {
            apply(.deleteSubject(Subject(subject), isPermanent: isPermanent))
        }
    }

    /// A new instance after a complete compaction.
    var compacted: Rig {
        var new = Rig()
        for (place, record) in log.enumerated()
        where record.value != nil && !log[(place + 1)...].contains(where: { $0.key == record.key })
        {
            _ = new.store(record)
        }
        return new
    }
}

extension RegistryState {
    /// All that requests can find out.
    var summary: [String] {
        var lines: [String] = []
        for subject in subjects.keys {
            lines += (subjects[subject] ?? []).map { $0.value(in: subject).text ?? "" }
        }
        lines += configs.keys.map {
            "config \($0) \(JSONValue.object(configs[$0] ?? JSONMembers()).compact)"
        }
        lines += modes.keys.map { "mode \($0) \(modes[$0] ?? "")" }
        return lines + highestIDs.keys.map { "highest \($0) \(highestIDs[$0] ?? 0)" }
    }
}

/// An Avro enum. A reader needs all the symbols of a writer.
func avroEnum(_ symbols: String) -> String {
    let list = symbols.map { "\"\($0)\"" }.joined(separator: ",")
    return #"{"type":"enum","name":"E","symbols":[\#(list)]}"#
}
