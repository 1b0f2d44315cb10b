// Whoever imports this module sees SQL and the registry's client too.
@_exported public import ApusEventsSQL
@_exported public import ApusSchemaClient

extension SQLQueryOptions {
    /// The registry for streams and tables in the formats AVRO, PROTOBUF and JSON_SR.
    public var registry: SchemaRegistry? {
        get { (schemas as? RegistrySchemas)?.registry }
        set { schemas = newValue.map(RegistrySchemas.init) }
    }
}
