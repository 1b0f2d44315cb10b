package import ApusPrimitives

/// A key or value that is to be decoded, with the headers of its record.
public struct CodecInput: Sendable {
    package typealias Header = (name: Bytes, value: Bytes?)

    package let content: Bytes?
    /// Whether it is the record's key.
    public let isKey: Bool
    private let headers: [Header]

    package init(_ content: Bytes?, isKey: Bool = false, headers: [Header] = []) {
        (self.content, self.isKey, self.headers) = (content, isKey, headers)
    }

    /// A copy of its bytes; nil for null.
    public var bytes: [UInt8]? { content?.array }

    /// The value of the record's last header with this name.
    public func header(_ name: String) -> [UInt8]? { headerBytes(name)?.array }

    package func headerBytes(_ name: String) -> Bytes? {
        if headers.isEmpty { return nil }
        let wanted = Bytes(name)
        return headers.last { $0.name == wanted }?.value
    }
}

/// What a codec must fetch before it can decode some input, such as the writer's schema.
///
/// Readers hand out a record only when `isReady` is true for it. Until then they call `run`, with
/// pauses after its failures, and deliver nothing.
package struct CodecPreparation: Sendable {
    /// Must be quick: a consumer calls it for each record, under its lock.
    package let isReady: @Sendable (CodecInput) -> Bool
    /// Throws only for a failure that may pass. For input that can never be decoded it returns, and
    /// `isReady` is true afterwards.
    package let run: @Sendable (CodecInput) async throws -> Void
    /// The input in a form that decodes without its headers, for a job's state.
    package let selfContained: @Sendable (CodecInput) -> Bytes?

    package init(
        isReady: @escaping @Sendable (CodecInput) -> Bool,
        run: @escaping @Sendable (CodecInput) async throws -> Void,
        selfContained: @escaping @Sendable (CodecInput) -> Bytes? = { $0.content }
    ) {
        (self.isReady, self.run, self.selfContained) = (isReady, run, selfContained)
    }

    /// What decoding throws for input that is not ready.
    package func error(for input: CodecInput) -> CodecError {
        var error = CodecError("cannot decode yet: call the codec's prepare(for:) first")
        error.remedy = {
            try await run(input)
            guard isReady(input) else { throw CodecError("the codec's prepare step has no effect") }
        }
        return error
    }
}

/// The preparations of a topic's two codecs.
package struct RecordPreparation: Sendable {
    package typealias Parts = (key: Bytes?, value: Bytes?, headers: [CodecInput.Header])

    private let key: CodecPreparation?
    private let value: CodecPreparation?

    /// nil if neither codec has one.
    package init?<Key, Value>(_ key: RecordCodec<Key>, _ value: RecordCodec<Value>) {
        if key.preparation == nil, value.preparation == nil { return nil }
        (self.key, self.value) = (key.preparation, value.preparation)
    }

    package func isReady(_ record: Parts) -> Bool {
        key?.isReady(CodecInput(record.key, isKey: true, headers: record.headers)) != false
            && value?.isReady(CodecInput(record.value, headers: record.headers)) != false
    }

    /// One attempt.
    package func run(_ record: Parts) async throws {
        let keyInput = CodecInput(record.key, isKey: true, headers: record.headers)
        if let key, !key.isReady(keyInput) { try await key.run(keyInput) }
        let valueInput = CodecInput(record.value, headers: record.headers)
        if let value, !value.isReady(valueInput) { try await value.run(valueInput) }
    }
}

extension RecordCodec {
    /// A codec of your own that sees the record's headers, and may have to fetch something first,
    /// such as a schema or an encryption key.
    ///
    /// A client's loops and an `EventLog` hand out a record only once `isPrepared` is true for it.
    /// Until then they call `prepare`. While that throws, delivery pauses and it is called again.
    ///
    /// - Parameters:
    ///   - isPrepared: is called for every record, under a lock. It must be quick, and must not
    ///     call the consumer.
    ///   - prepare: for input that can never be decoded, let it return, and let `decode` throw.
    public init(
        encode: @escaping @Sendable (Value) throws -> [UInt8]?,
        isPrepared: @escaping @Sendable (CodecInput) -> Bool,
        prepare: @escaping @Sendable (CodecInput) async throws -> Void,
        decode: @escaping @Sendable (CodecInput) throws -> Value
    ) {
        let preparation = CodecPreparation(isReady: isPrepared, run: prepare)
        self.init(encode: encode, preparation: preparation) { input in
            guard isPrepared(input) else { throw preparation.error(for: input) }
            return try decode(input)
        }
    }

    package init(
        encode: @escaping @Sendable (Value) throws -> [UInt8]?, preparation: CodecPreparation,
        decode: @escaping @Sendable (CodecInput) throws -> Value
    ) {
        let readInput: @Sendable (CodecInput) throws -> Value = { input in
            do { return try decode(input) } catch let error as CodecError where error.isEarly {
                throw error
            } catch {
                throw undecodable(error)
            }
        }
        unsafe self.init(write: Self.lending(encode), read: { try readInput(CodecInput($0)) })
        (self.preparation, self.readInput) = (preparation, readInput)
    }

    /// Fetches what the codec needs to decode these bytes, such as their schema. Most codecs need
    /// nothing. Call it before you decode bytes that no client's loop or `EventLog` has given you.
    public func prepare(for bytes: [UInt8]?) async throws {
        let input = CodecInput(bytes.map { Bytes($0) })
        if let preparation, !preparation.isReady(input) { try await preparation.run(input) }
    }

    /// The value of a record's key or value. Most codecs do not ask for the headers.
    package func read(
        _ content: Bytes?, isKey: Bool, headers: @autoclosure () -> [CodecInput.Header]
    ) throws -> Value {
        guard let readInput else { return try read(content) }
        return try readInput(CodecInput(content, isKey: isKey, headers: headers()))
    }
}
