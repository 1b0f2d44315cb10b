internal import ApusConnectData

/// The schemas that all of Debezium's records share. `ChangeRecords` fills their fields in this order.
enum CaptureSchemas {
    private static let long = ConnectSchema(.int64)
    private static let optionalLong = ConnectSchema(.int64, isOptional: true)

    static func envelope(_ name: String, of row: ConnectSchema) -> ConnectSchema {
        structure(
            name, version: 2,
            [
                "before": row, "after": row, "source": source, "transaction": order, "op": .string,
                "ts_ms": optionalLong, "ts_us": optionalLong, "ts_ns": optionalLong,
            ])
    }

    static let heartbeatKey = structure(
        "io.debezium.connector.common.ServerNameKey", ["serverName": .string])

    static let heartbeatValue = structure("io.debezium.connector.common.Heartbeat", ["ts_ms": long])

    static let transactionKey = structure(
        "io.debezium.connector.common.TransactionMetadataKey", ["id": .string])

    static let transactionValue = structure(
        "io.debezium.connector.common.TransactionMetadataValue",
        [
            "status": .string, "id": .string, "event_count": optionalLong,
            "data_collections": ConnectSchema(.array, isOptional: true, element: collection),
            "ts_ms": long,
        ])

    private static let collection = structure(
        "event.collection", isOptional: true, ["data_collection": .string, "event_count": long])

    private static let order = structure(
        "event.block", isOptional: true,
        ["id": .string, "total_order": long, "data_collection_order": long])

    private static let snapshot = ConnectSchema(
        .string, isOptional: true, name: "io.debezium.data.Enum", version: 1,
        parameters: [
            .init(
                "allowed",
                "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental"
            )
        ], defaultValue: .string("false"))

    private static let source = structure(
        "io.debezium.connector.postgresql.Source",
        [
            "version": .string, "connector": .string, "name": .string, "ts_ms": long,
            "snapshot": snapshot,
            "db": .string, "sequence": .optionalString, "ts_us": optionalLong,
            "ts_ns": optionalLong,
            "schema": .string, "table": .string, "txId": optionalLong, "lsn": optionalLong,
            "xmin": optionalLong,
            "origin": .optionalString, "origin_lsn": optionalLong,
        ])

    private static func structure(
        _ name: String, version: Int = 1, isOptional: Bool = false,
        _ fields: KeyValuePairs<String, ConnectSchema>
    ) -> ConnectSchema {
        ConnectSchema(
            .structure, isOptional: isOptional, name: name, version: version,
            fields: fields.map { .init($0, $1) })
    }
}
