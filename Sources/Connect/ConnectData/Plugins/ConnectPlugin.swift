package import ApusPrimitives
package import LogCore

/// A class that a configuration can name.
package struct ConnectPlugin<Product>: Sendable {
    /// Its Java classes. The first is the one that is listed.
    package let classNames: [String]
    /// Reads the settings, and does no I/O. If the reader then has a problem, the product is not used.
    package let make: @Sendable (SettingsReader) -> Product

    package init(_ classNames: String..., make: @escaping @Sendable (SettingsReader) -> Product) {
        self.classNames = classNames
        self.make = make
    }

    /// Kafka Connect also takes a class without its package, and without `Connector` or `Converter` at its end.
    package func isNamed(_ name: String) -> Bool {
        classNames.contains { full in
            let short = full.split(separator: ".").last ?? ""
            return name == full || name == short || name + "Connector" == short
                || name + "Converter" == short
        }
    }
}

/// Turns keys or values into bytes and back. Used by one task.
///
/// Both methods throw `ConverterNeed`, or a `ConnectError`. Any other error counts as one of the record.
package protocol RecordConverter: AnyObject {
    /// - Returns: nil for a missing key or a tombstone.
    func encode(_ datum: ConnectDatum, topic: String) throws -> Bytes?
    /// - Parameter record: the one that the bytes are part of.
    func decode(_ bytes: Bytes?, of record: LogRecord, topic: String) throws -> ConnectDatum
}

/// A converter throws it if it must first fetch or register something. It is called again after `fulfil`.
package struct ConverterNeed: Error {
    package let fulfil: @Sendable () async throws -> Void

    package init(_ fulfil: @escaping @Sendable () async throws -> Void) { self.fulfil = fulfil }
}

/// Changes records on their way. Used by one task.
package protocol RecordTransform: AnyObject {
    /// Returns nil to drop the record. What it throws counts as an error of the record.
    func apply(_ record: ConnectRecord) throws -> ConnectRecord?
}

/// Chooses the records that a transform is applied to.
package typealias RecordPredicate = (ConnectRecord) -> Bool
