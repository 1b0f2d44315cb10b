package import ApusPrimitives

/// What the formats need from a schema registry.
///
/// The asynchronous methods throw `SQLSchemaProblem` if the statement is at fault. Any other error
/// means that the registry could not be asked.
package protocol SQLSchemas: Sendable {
    /// An Avro or Protobuf key or value, with the names and types of its writer's schema.
    ///
    /// - Parameter header: the record's last `__key_schema_id` or `__value_schema_id`.
    /// - Throws: `SQLSchemaNeeded` if the schema is not cached, and `SQLSchemaMismatch`. Any other
    ///   error is about the bytes.
    func decode(_ bytes: Bytes, header: Bytes?, format: SQLFormat) throws -> WrittenValue

    /// For batches of columns. nil unless the schema with this id is cached, and is an Avro record.
    func avroLayout(ofSchema id: Int32) -> AvroLayout?

    /// The columns of the subject's latest version; nil if the subject does not exist.
    func fields(ofSubject: String, format: SQLFormat, isKey: Bool) async throws -> [SQLField]?

    /// What the subject's latest Avro or Protobuf schema says about a type; nil if the subject does not exist.
    func hints(for: SQLType, subject: String, format: SQLFormat) async throws -> SchemaHints?

    /// Derives an Avro schema from the type, and registers it.
    ///
    /// - Parameter keepsExisting: if the subject exists, its latest schema is used instead.
    func encoder(
        for: SQLType, subject: String, format: SQLFormat, isKey: Bool, keepsExisting: Bool
    ) async throws -> SQLSchemaEncoder
}

/// Turns a value into bytes that begin with the schema's id.
package typealias SQLSchemaEncoder = @Sendable (SQLValue) throws -> Bytes

/// A record names a schema that has to be fetched. Call `load`, then read the same record again.
package struct SQLSchemaNeeded: Error {
    /// Throws only while the registry cannot be asked. That a schema does not exist is remembered for
    /// a few seconds, so a later read may need it again.
    package let load: @Sendable () async throws -> Void

    package init(load: @escaping @Sendable () async throws -> Void) { self.load = load }
}

/// A schema does not suit a statement or a value. Trying again does not help.
package struct SQLSchemaProblem: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// A record names a schema that the registry lacks, or that does not decode it. Either may be at fault.
package struct SQLSchemaMismatch: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

extension SQLFormat {
    /// Whether a key of one column is that column's value, with no struct around it.
    package var unwrapsKeys: Bool { kind != .protobuf }
}

extension SQLField {
    /// Its name in an Avro record, where a dot is not allowed.
    package var avroName: String {
        String(decoding: name.utf8.map { $0 == 0x2e ? 0x5f : $0 }, as: UTF8.self)
    }
}
