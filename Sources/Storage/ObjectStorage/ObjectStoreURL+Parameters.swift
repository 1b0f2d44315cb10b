extension ObjectStoreURL {
    /// What follows the question mark in a bucket's URL. The names `sse` and `sse-kms-key-id` are
    /// those of AWS's command line.
    package struct Parameters: Sendable, Hashable {
        /// Where a request names its bucket: in the host's name, or in the path.
        package enum Addressing: String, Sendable { case virtual, path }

        package private(set) var region: String?
        /// nil leaves the choice to the store.
        package private(set) var addressing: Addressing?
        /// The server-side encryption that each upload asks for. nil leaves it to the bucket.
        package private(set) var encryption: String?
        /// The id, ARN or alias of the key for an encryption by KMS.
        package private(set) var encryptionKey: String?

        init(_ query: Substring) throws(Invalid) {
            var seen: Set<Substring> = []
            for parameter in query.split(separator: "&") {
                let name = parameter.prefix { $0 != "=" }
                try set(name, to: parameter[name.endIndex...].dropFirst())
                guard seen.insert(name).inserted else {
                    throw Invalid("the URL has the parameter \(name) twice")
                }
            }
            if encryptionKey != nil, encryption?.hasPrefix("aws:kms") != true {
                throw Invalid("the URL's sse-kms-key-id needs sse=aws:kms or sse=aws:kms:dsse")
            }
        }

        private mutating func set(_ name: Substring, to value: Substring) throws(Invalid) {
            switch name {
            case "region":
                guard ObjectStoreURL.isName(value), !value.contains(".") else {
                    throw Invalid("the URL's region must be a name such as eu-west-1")
                }
                region = String(value)
            case "addressing":
                addressing = Addressing(rawValue: String(value))
                if addressing == nil {
                    throw Invalid("the URL's addressing must be virtual or path")
                }
            case "sse":
                guard ["AES256", "aws:kms", "aws:kms:dsse"].contains(value) else {
                    throw Invalid("the URL's sse must be AES256, aws:kms or aws:kms:dsse")
                }
                encryption = String(value)
            case "sse-kms-key-id":
                let parts = value.split(omittingEmptySubsequences: false) { ":/".contains($0) }
                guard value.utf8.count <= 2048, parts.allSatisfy(ObjectStoreURL.isName) else {
                    throw Invalid("the URL's sse-kms-key-id must be a key's id, ARN or alias")
                }
                encryptionKey = String(value)
            default:
                throw Invalid(
                    "the URL takes only the parameters region, addressing, sse and sse-kms-key-id")
            }
        }
    }
}
