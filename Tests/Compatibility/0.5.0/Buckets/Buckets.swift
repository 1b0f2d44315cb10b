import ApusS3
import LogCore

/// Stops compiling if the protocol gains a requirement without a default.
struct EmptyStore: ObjectStore {
    let location = "nowhere"

    func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        then(.failure(ObjectStoreError(.refused, "\(location) takes no \(key)")))
    }

    func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        then(.failure(.missing(key, in: location)))
    }

    func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        then(.success(ObjectPage(entries: [])))
    }

    func delete(_ key: String, then: @escaping Completion<Void>) { then(.success(())) }
}

func archiveInBucket() throws -> ArchiveSettings {
    var options = S3Options()
    options.credentialEndpoints = [.container, .instance]
    return ArchiveSettings(try S3Store("s3://bucket/shop?region=eu-west-1", options: options))
}
