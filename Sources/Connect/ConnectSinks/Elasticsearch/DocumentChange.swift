internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// One item of a bulk request.
struct DocumentChange {
    enum Action: String { case index, create, update, delete }

    struct Target: Hashable {
        let index: ExactString
        let id: ExactString
    }

    /// The state of the document that the sink has just seen. In any other, the server refuses the change.
    enum Condition {
        case stored(sequenceNumber: Int64, primaryTerm: Int64)
        /// An update goes through the index's ingest pipeline only as an upsert, and that takes no condition.
        case storedBehindPipeline
        /// It is missing, and the server remembers no deletion of it.
        case unknown
        case deleted
    }

    var action: Action
    let target: Target
    /// The external version. It is nil if the server counts the versions.
    var version: Int64?
    /// nil for a deletion.
    var document: Bytes?
    let origin: ConnectRecord.Origin
    /// Whether its id is its record's key, and not its record's place.
    var hasKey = true
    /// A field that is left out because it is unchanged. The document must then exist.
    var unchangedField: String?
    /// The changes that it was merged from, if any.
    var parts: [DocumentChange] = []
    /// Orders the changes of a queue.
    var number = 0
    /// Whether it has missed a condition. If its document is missing all the same, that has been deleted.
    var hasConflicted = false

    /// Whether only a condition can keep it from replacing a later change.
    var needsCondition: Bool { hasKey && version == nil }

    /// With the record that it keeps for a dead letter.
    var size: Int {
        (document?.count ?? 0) + (origin.raw.key?.count ?? 0) + (origin.raw.value?.count ?? 0) + 256
    }

    /// Enough of its record to reject it.
    var record: ConnectRecord {
        ConnectRecord(topic: origin.partition.topic, value: .null, origin: origin)
    }

    func write(on condition: Condition?, into body: inout ByteWriter) {
        var action = action
        var members: [(String, JSONValue)] = []
        var options = #""doc_as_upsert":true"#
        switch condition {
        case .stored(let number, let term)?:
            members = [("if_seq_no", .integer(number)), ("if_primary_term", .integer(term))]
            // An update that changes nothing must still use up its condition.
            options = #""detect_noop":false"#
        case .storedBehindPipeline?: break
        case .unknown?:
            // The lowest version loses against any document, and against a deletion while the server remembers it.
            members = [("version", 1), ("version_type", "external")]
            if action == .update { action = .index }
        case .deleted?:
            if action == .delete { return body.write(raw: target.probe) }
            action = .create
        case nil:
            guard let version else { break }
            members = [("version", .integer(version)), ("version_type", "external_gte")]
        }
        target.writeHead(action, members, &body)
        guard let document else { return }
        if action == .update { body.write(raw: Bytes(#"{\#(options),"doc":"#)) }
        body.write(raw: document)
        if action == .update { body.write(UInt8(ascii: "}")) }
        body.write(UInt8(ascii: "\n"))
    }
}

extension DocumentChange.Target {
    /// An empty update, which changes nothing however late it comes. Its result has the document's sequence number. Unlike
    /// a read it always goes to the primary shard, also through an alias, and needs no further right.
    var probe: Bytes {
        var body = ByteWriter()
        writeHead(.update, [], &body)
        body.write(raw: Bytes(#"{"doc":{}}"# + "\n"))
        return body.finish()
    }

    fileprivate func writeHead(
        _ action: DocumentChange.Action, _ more: [(String, JSONValue)], _ body: inout ByteWriter
    ) {
        var head = JSONWriter()
        head.beginObject()
        head.name(action.rawValue)
        head.beginObject()
        head.member("_index", JSONValue.string(index.text))
        head.member("_id", JSONValue.string(id.text))
        for (name, value) in more { head.member(name, value) }
        head.endObject()
        head.endObject()
        body.write(raw: head.finish())
        body.write(UInt8(ascii: "\n"))
    }
}
