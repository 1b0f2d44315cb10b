internal import ApusConnectData

extension CapturedType {
    /// The parameters of a schema by which a sink can create a column of the same type.
    ///
    /// - Parameter isSerial: whether a sequence gives the column its values.
    func sourceParameters(column: String, isSerial: Bool) -> [ConnectSchema.Parameter] {
        let serials = ["int2": "smallserial", "int4": "serial", "int8": "bigserial"]
        let facts: KeyValuePairs = [
            "type": ((isSerial ? serials[declaredName] : nil) ?? declaredName).uppercased(),
            "length": "\(size.length)", "scale": "\(size.scale)", "name": column,
        ]
        return facts.map { .init("__debezium.source.column." + $0, $1) }
    }

    /// As JDBC reports it. That of a time is the length of its longest text.
    private var size: (length: Int, scale: Int) {
        let digits = modifier < 0 ? 6 : Int(modifier & 0xffff)
        let fraction = digits == 0 ? 0 : digits + 1
        switch name {
        case "bool", "char": return (1, 0)
        case "int2": return (5, 0)
        case "int4", "oid": return (10, 0)
        case "int8": return (19, 0)
        case "float4": return (8, 8)
        case "float8": return (17, 17)
        case "numeric": return numericLimits.map { ($0.precision, $0.scale) } ?? (0, 0)
        case "varchar" where modifier >= 4, "bpchar" where modifier >= 4:
            return (Int(modifier) - 4, 0)
        case "bit" where modifier > 0, "varbit" where modifier > 0: return (Int(modifier), 0)
        case "date": return (13, 0)
        case "time": return (8 + fraction, digits)
        case "timetz": return (14 + fraction, digits)
        case "timestamp": return (22 + fraction, digits)
        case "timestamptz": return (28 + fraction, digits)
        case "interval": return (49, min(digits, 6))
        default: return (Int(Int32.max), 0)
        }
    }

    /// nil for a `numeric` without them.
    var numericLimits: (precision: Int, scale: Int)? {
        guard modifier >= 4 else { return nil }
        // The scale has eleven bits, with a sign.
        let packed = Int(modifier) - 4
        return (packed >> 16, ((packed & 0x7ff) ^ 0x400) - 0x400)
    }
}
