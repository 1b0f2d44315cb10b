package import ApusPrimitives

/// The fields of an Avro record, as far as a batch of columns has to know them. It is a class so that copies are cheap.
package final class AvroLayout: Sendable {
    package indirect enum Shape: Sendable {
        case null, boolean, int, long, double, string
        /// In days, and in milliseconds.
        case date, timestamp
        /// The texts of its symbols.
        case enumeration([Bytes])
        case union([Shape])
        // The shapes below are only skipped. A record in which a wanted field has one is read row by row.
        case opaque(Shape)
        case bytes
        case fixed(Int)
        case record([Shape], names: [String])
        /// An array, or a map whose elements are records of a key and a value.
        case blocks(Shape, isMap: Bool)
    }

    let fields: [(name: String, shape: Shape)]

    /// - Parameter fields: their shapes have few levels, because the scanner recurses.
    package init(fields: [(name: String, shape: Shape)]) { self.fields = fields }
}
