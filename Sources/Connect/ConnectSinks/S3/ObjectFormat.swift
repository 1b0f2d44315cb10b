internal import ApusConnectData
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// What a record becomes in an object, and what the object's name ends with.
struct ObjectFormat: Sendable {
    private enum Packing: String, CaseIterable { case none, gzip }
    private enum Decimals: String, CaseIterable {
        case base64 = "BASE64"
        case numeric = "NUMERIC"
    }

    private static let jsonClass = "io.confluent.connect.s3.format.json.JsonFormat"
    private static let bytesClass = "io.confluent.connect.s3.format.bytearray.ByteArrayFormat"

    let suffix: String
    /// It follows each record.
    let separator: [UInt8]
    private let isJSON: Bool
    private let isCompressed: Bool
    private let level: Int
    private let standIns: StandIns
    private var encoding = JSONEncoding()

    init(_ settings: SettingsReader) {
        let name = settings.requiredText("format.class", "JsonFormat or ByteArrayFormat.")
        isJSON = name != Self.bytesClass
        if isJSON, name != Self.jsonClass {
            settings.refuse(
                "format.class",
                "Apus writes no Parquet or Avro objects; use \(Self.jsonClass) or \(Self.bytesClass), "
                    + "or run this connector in Kafka Connect")
        }
        standIns = StandIns(settings)
        isCompressed =
            settings.choice("s3.compression.type", default: Packing.none, "How objects are packed.")
            == .gzip
        level = settings.integer("s3.compression.level", default: -1, in: -1...9, "For gzip.")
        encoding.writesDecimalsAsNumbers =
            settings.choice(
                "json.decimal.format", default: Decimals.base64, "How decimals are written.")
            == .numeric
        let ending = settings.text(
            "format.bytearray.extension", default: ".bin", "What names of byte objects end with.")
        let stated = Self.unescaped(
            settings.text("format.bytearray.separator", default: "\\n", "What follows a value."))
        if stated == nil {
            settings.refuse(
                "format.bytearray.separator", #"its escapes must be \n, \r, \t, \\ or \uXXXX"#)
        }
        separator = isJSON ? [0x0a] : stated ?? []
        suffix = (isJSON ? ".json" : ending) + (isCompressed ? ".gz" : "")
        settings.allowOnly("schema.compatibility", "NONE")
        settings.allowOnly("store.kafka.keys", "false")
        settings.allowOnly("store.kafka.headers", "false")
        settings.ignore(
            "schema.generator.class", "schemas.cache.config", "schema.cache.size", "schemas.enable",
            "enhanced.avro.schema.support", "connect.meta.data", "avro.codec", "parquet.codec",
            "keys.format.class", "headers.format.class")
    }

    func bytes(of value: ConnectDatum) throws(ConnectError) -> Bytes {
        if isJSON { return try encoding.bytes(of: standIns.checked(value)) }
        guard case .bytes(let bytes) = value.value else {
            throw ConnectError(
                .record,
                "ByteArrayFormat needs bytes, but the value is \(value.value.kind); use ByteArrayConverter"
            )
        }
        return bytes
    }

    /// The same records always give the same bytes.
    func packed(_ plain: ObjectData) throws -> ObjectData {
        guard isCompressed else { return plain }
        return ObjectData(
            bytes: try Compression.gzip.compress(
                plain.bytes, level: level < 0 ? nil : max(level, 1)))
    }

    private static func unescaped(_ text: String) -> [UInt8]? {
        let simple: [Unicode.Scalar: UInt8] = ["n": 0x0a, "r": 0x0d, "t": 0x09, "\\": 0x5c]
        var rest = text.unicodeScalars[...]
        var bytes: [UInt8] = []
        while let scalar = rest.popFirst() {
            guard scalar == "\\" else {
                bytes += scalar.utf8
                continue
            }
            guard let letter = rest.popFirst() else { return nil }
            if let byte = simple[letter] {
                bytes.append(byte)
                continue
            }
            guard letter == "u", rest.count >= 4,
                let coded = UInt16(String(rest.prefix(4)), radix: 16).flatMap(Unicode.Scalar.init)
            else { return nil }
            bytes += coded.utf8
            rest.removeFirst(4)
        }
        return bytes
    }
}
