/// The id of a cluster. It is usually a UUID, but Kafka takes any text.
package enum ClusterID {
    /// The longest id in bytes. Escaped, it still fits into `meta.properties`.
    package static let sizeLimit = 8192

    package static func isValid(_ id: String) -> Bool { (1...sizeLimit).contains(id.utf8.count) }

    /// The id as the value of a properties file, in ASCII so that Kafka reads the same text.
    static func escaped(_ id: String) -> String {
        id.utf16.reduce(into: "") { text, unit in
            if (0x21...0x7e).contains(unit), unit != 0x5c {
                text.unicodeScalars.append(Unicode.Scalar(UInt8(unit)))
            } else {
                text += "\\u" + String(0x10000 + Int(unit), radix: 16).dropFirst()
            }
        }
    }
}
