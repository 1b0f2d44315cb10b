internal import ApusPrimitives

/// Recognises what Debezium writes for a large value that an update has not changed, in each type's form.
package struct UnavailableValue: Sendable {
    package static let usual = "__debezium_unavailable_value"

    /// The name-based UUID of the usual placeholder.
    private static let uuid = "b68a35a7-17ad-35b3-af2a-ae46edb4545a"

    private let bytes: Bytes
    /// The text itself, its bytes as JSON and `binary.handling.mode` spell them, and an hstore.
    private let texts: [String]

    package init(_ text: String) {
        bytes = Bytes(text)
        texts = [
            text, Base64.encode(Array(text.utf8)),
            text.utf8.map { String(256 + Int($0), radix: 16).dropFirst() }.joined(),
            #"{"\#(text)":"\#(text)"}"#,
        ]
    }

    package func matches(_ datum: ConnectDatum) -> Bool {
        switch datum.value {
        case .array(let elements):
            guard elements.count == 1 else { return areBytes(elements) }
            return isScalar(elements[0]) || elements[0].text == Self.uuid
        case .map(let entries):
            return entries.count == 1 && isScalar(entries[0].key) && isScalar(entries[0].value)
        case .structure:
            return datum.schema?.isVariableDecimal == true
                && datum["value"].map { isScalar($0.value) } == true
        default: return isScalar(datum.value)
        }
    }

    /// An array of numbers has one for each byte.
    private func areBytes(_ elements: [ConnectValue]) -> Bool {
        elements.count == bytes.count
            && zip(elements, bytes.array).allSatisfy { element, byte in
                [.integer(Int64(byte)), .float(Float(byte)), .double(Double(byte))].contains(
                    element)
            }
    }

    private func isScalar(_ value: ConnectValue) -> Bool {
        switch value {
        case .string(let text):
            texts.contains { $0.utf8.count == text.utf8.count && $0.exact == text.exact }
        case .bytes(let found): found == bytes
        default: false
        }
    }
}
