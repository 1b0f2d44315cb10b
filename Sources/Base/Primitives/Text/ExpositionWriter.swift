extension ByteWriter {
    /// The text's UTF-8, without a length.
    fileprivate mutating func write(utf8 text: String) {
        var text = text
        text.withUTF8 { unsafe write(raw: UnsafeRawBufferPointer($0)) }
    }
}

/// A number as the text format shows it.
package enum MetricValue: Sendable, Equatable {
    case integer(UInt64)
    /// Where Kafka says -1 for none.
    case signed(Int64)
    /// So many of the last digits stand after the point: `.decimal(1500, 3)` is 1.500.
    case decimal(UInt64, places: Int)

    /// A quantity that cannot be negative; one that is counts as zero.
    package static func count(_ number: Int64) -> MetricValue { .integer(UInt64(max(number, 0))) }
    package static func count(_ number: Int) -> MetricValue { .integer(UInt64(max(number, 0))) }

    package var text: String {
        switch self {
        case .integer(let number): return String(number)
        case .signed(let number): return String(number)
        case .decimal(let number, let places):
            let digits = String(number)
            let padded =
                String(repeating: "0", count: max(places + 1 - digits.utf8.count, 0))
                + digits
            return "\(padded.dropLast(places)).\(padded.suffix(places))"
        }
    }
}

/// Writes samples in Prometheus' text format 0.0.4, line by line.
///
/// A sample is its name, then its labels, then its value.
package struct ExpositionWriter: ~Copyable {
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    private var bytes: ByteWriter
    private var hasLabels = false

    package init(capacity: Int) { bytes = ByteWriter(capacity: capacity) }

    package var count: Int { bytes.count }

    package consuming func finish() -> Bytes { bytes.finish() }

    package mutating func head(of name: String, help: String, type: String) {
        bytes.write(utf8: "# HELP \(name) ")
        escape(help, quotes: false)
        bytes.write(utf8: "\n# TYPE \(name) \(type)\n")
    }

    package mutating func name(_ name: String, suffix: String = "") {
        bytes.write(utf8: name)
        bytes.write(utf8: suffix)
    }

    package mutating func label(_ name: String, _ value: String) {
        bytes.write(utf8: hasLabels ? "," : "{")
        hasLabels = true
        bytes.write(utf8: name)
        bytes.write(utf8: "=\"")
        escape(value, quotes: true)
        bytes.write(utf8: "\"")
    }

    package mutating func value(_ value: MetricValue) {
        bytes.write(utf8: hasLabels ? "} " : " ")
        hasLabels = false
        bytes.write(utf8: value.text)
        bytes.write(utf8: "\n")
    }

    /// A backslash and a line feed are escaped everywhere, a quotation mark in labels.
    private mutating func escape(_ text: String, quotes: Bool) {
        let special: (UInt8) -> Bool = { $0 == 0x5c || $0 == 0x0a || quotes && $0 == 0x22 }
        guard text.utf8.contains(where: special) else { return bytes.write(utf8: text) }
        for byte in text.utf8 {
            if special(byte) { bytes.write(0x5c as UInt8) }
            bytes.write(byte == 0x0a ? 0x6e : byte)
        }
    }
}
