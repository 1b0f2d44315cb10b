internal import ApusEvents
internal import ApusPrimitives

/// A machine as bytes: a description with the ledger, and then the program's state.
struct Snapshot: Sendable {
    private struct Description: Codable {
        let ledger: Ledger
        /// Of the commands' topic.
        let topicID: String
    }

    /// The most bytes of a snapshot. Writing and loading one takes several times its size in memory.
    static let sizeLimit = 256 << 20

    let bytes: Bytes

    /// - Parameter state: the machine's, encoded.
    init(_ ledger: Ledger, state: Bytes, topicID: String) throws {
        let description = try CBOR.encode(Description(ledger: ledger, topicID: topicID))
        let size = description.count + state.count + 4
        guard size <= Self.sizeLimit else {
            throw EventLogError(
                .tooLarge,
                "it would have \(size) bytes, and the limit is \(Self.sizeLimit >> 20) MiB")
        }
        var output = ByteWriter(capacity: size)
        output.write(bytes: description, compact: false)
        output.write(raw: state)
        bytes = output.finish()
    }

    init(_ bytes: Bytes) { self.bytes = bytes }

    func decode<State: ReplicatedState>(_ type: State.Type, of topics: StateTopics) throws -> (
        machine: StateMachine<State>, topicID: String
    ) {
        do {
            var input = ByteReader(bytes)
            let description = try CBOR.decode(
                Description.self, from: try input.readBytes(compact: false))
            let state = try CBOR.decode(type, from: try input.readBytes(count: input.remaining))
            var machine = StateMachine(state, topic: topics.commands)
            machine.ledger = description.ledger
            return (machine, description.topicID)
        } catch {
            throw EventLogError(
                .decodingFailed,
                "this version of the program cannot decode the \(type) in \(topics.snapshots): "
                    + "\(CBOR.reason(of: error)); run a version that can, and make new fields optional",
                cause: error)
        }
    }
}

extension CBOR {
    /// Encodes a value of the program.
    static func encoding<Value: Encodable>(_ value: Value) throws -> Bytes {
        do { return try encode(value) } catch {
            throw EventLogError(
                .encodingFailed, "a \(Value.self) cannot be encoded: \(reason(of: error))",
                cause: error)
        }
    }

    /// Throws unless other instances can decode the bytes.
    static func requireDecodable<Value: Decodable>(_ bytes: Bytes, as type: Value.Type) throws
        -> Value
    {
        do { return try decode(type, from: bytes) } catch {
            throw EventLogError(
                .encodingFailed, "a \(type) does not decode what it encodes: \(reason(of: error))",
                cause: error)
        }
    }

    /// Throws unless an instance that loads the bytes gets the state that they were made from.
    static func requireRoundTrip(of bytes: Bytes, as type: (some Codable).Type) throws {
        guard try encoding(try requireDecodable(bytes, as: type)) == bytes else {
            throw EventLogError(
                .encodingFailed,
                "a \(type) changes when it is encoded and decoded; does an encode(to:) of your own iterate a set or a dictionary?"
            )
        }
    }
}
