internal import ApusConnectAvro
package import ApusConnectData
internal import ApusConnectFiles
internal import ApusConnectPostgres
internal import ApusConnectSinks
internal import ApusConnectTransforms

/// The classes that a configuration can name.
package enum ConnectPlugins {
    package typealias Source = ConnectPlugin<any SourceTask>
    package typealias Sink = ConnectPlugin<any SinkTask>
    package typealias Converter = ConnectPlugin<any RecordConverter>

    package static let sources =
        Source.postgresCapture + Source.postgresPolling + Source.fileSources + Source.generators
    package static let sinks = Sink.postgresSinks + Sink.httpSinks + Sink.fileSinks
    package static let converters = delegates + [Converter.binaryData(delegates: delegates)]
    private static let delegates = Converter.plainConverters + Converter.registryConverters
    package static let headerConverters =
        [Converter.headerConverter, Converter.binaryData(delegates: Converter.plainConverters)]
        + Converter.plainConverters
    package static let transforms = ConnectPlugin<any RecordTransform>.transforms
    package static let predicates = ConnectPlugin<RecordPredicate>.predicates

    /// Removes the variables from which libpq would take a login. Call it before there are other threads.
    package static func removeDatabaseVariables() { PostgresVariables.remove() }
}
