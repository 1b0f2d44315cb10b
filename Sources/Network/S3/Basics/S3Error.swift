internal import ApusHTTP
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives

/// Why a request has failed, as one sentence without secrets.
struct S3Error: Error, Sendable, CustomStringConvertible {
    enum Kind {
        /// Trying again may help.
        case passing
        /// The bucket has no such object.
        case missing
        /// The object ends before the range begins.
        case outOfRange
        case lasting
    }

    let description: String
    let kind: Kind

    init(_ description: String, _ kind: Kind = .lasting) {
        self.description = description.printable
        self.kind = kind
    }

    /// - Parameter subject: what was being tried.
    init(_ failure: HTTPFailure, _ subject: String) {
        // TLS names the setting of Kafka's clients.
        let namesStore = failure.description.hasSuffix("ssl.truststore.location)")
        let advice =
            "; for a bucket, that is remote.storage.ssl.truststore.location or AWS_CA_BUNDLE"
        self.init(
            "\(subject): \(failure)\(namesStore ? advice : "")",
            failure.cause == .connection ? .passing : .lasting)
    }

    static func closed(_ address: S3Address) -> S3Error {
        S3Error("the store for \(address) is closed")
    }

    var forCaller: ObjectStoreError {
        switch kind {
        case .passing: ObjectStoreError(.unavailable, description)
        case .missing: ObjectStoreError(.missing, description)
        case .outOfRange, .lasting: ObjectStoreError(.refused, description)
        }
    }
}
