package import ApusPrimitives

/// A record on its way into a query. Unless its source is declared, a value that has a schema has been turned into JSON.
package struct SQLRecord: Sendable {
    /// The headers that may name the schemas of its key and its value.
    package static let schemaHeaders = ["__key_schema_id", "__value_schema_id"]

    package var partition: Int
    package var offset: Int64
    package var timestamp: Int64
    package var key: Bytes?
    package var value: Bytes?
    /// A source without a declaration needs them only if one names a schema.
    package var headers: [(name: String, value: Bytes?)] = []
    /// The key as JSON, if it has a schema.
    package var decodedKey: (json: Bytes, isTyped: Bool)?
    /// Whether the value's numbers may have a `JSONNumberMark`.
    package var isTyped = false
    /// Why the value could not be turned into JSON, although it seems to have a schema.
    package var problem: String?

    package init(partition: Int, offset: Int64, timestamp: Int64, key: Bytes?, value: Bytes?) {
        (self.partition, self.offset, self.timestamp) = (partition, offset, timestamp)
        (self.key, self.value) = (key, value)
    }

    package func header(_ name: String) -> Bytes? {
        headers.last { $0.name.exact == name.exact }?.value
    }

    func schemaHeader(isKey: Bool) -> Bytes? {
        headers.isEmpty ? nil : header(Self.schemaHeaders[isKey ? 0 : 1])
    }

    var origin: RecordOrigin {
        RecordOrigin(partition: partition, offset: offset, timestamp: timestamp)
    }
}
