internal import ApusConnectData
internal import ApusEvents
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusS3

/// Where the bucket is, and what requests to it are signed with.
struct BucketLogin: Sendable {
    private let url: String
    private var options = S3Options()

    init(_ settings: SettingsReader) {
        url = Self.url(settings)
        options.accessKeyID = settings.optionalText("aws.access.key.id", "The access key's id.")
        options.secretAccessKey = settings.secret("aws.secret.access.key", "Its secret.")
        let host = settings.host
        let hasKey = options.accessKeyID != nil
        if hasKey != (options.secretAccessKey != nil) {
            settings.refuse(
                "aws.secret.access.key", "it must be set together with aws.access.key.id")
        } else if !hasKey, !host.lendsCredentials {
            settings.refuse(
                "aws.access.key.id",
                "this setting is required, because the gateway does not lend its own credentials")
        }
        options.variables = host.variables.filter {
            host.lendsCredentials || $0.key.lowercased().hasSuffix("_proxy")
        }
        if !hasKey, host.lendsCredentials { options.credentialEndpoints = [.container, .instance] }
        settings.allowOnly(
            "s3.credentials.provider.class",
            "com.amazonaws.auth.DefaultAWSCredentialsProviderChain",
            "com.amazonaws.auth.EnvironmentVariableCredentialsProvider",
            "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
            "software.amazon.awssdk.auth.credentials.EnvironmentVariableCredentialsProvider")
        settings.allowOnly("storage.class", "io.confluent.connect.s3.storage.S3Storage")
        settings.allowOnly("s3.object.tagging", "false")
        settings.allowOnly("s3.acl.canned", "private")
        settings.ignore(
            "s3.part.size", "s3.part.retries", "s3.retry.backoff.ms", "retry.backoff.ms",
            "s3.http.send.expect.continue", "s3.elastic.buffer.*", "s3.wan.mode",
            "shutdown.timeout.ms", "s3.path.style.access")
    }

    private static func url(_ settings: SettingsReader) -> String {
        let bucket = settings.requiredText("s3.bucket.name", "The bucket.")
        let server = settings.optionalText("store.url", "The server, if it is not AWS.")
        let usesPath = settings.flag(
            "s3.path.style.access.enabled", default: true,
            "Whether the bucket is named in the path of store.url, and not in its host.")
        let parts: [(setting: String, parameter: String, value: String?)] = [
            (
                "s3.region", "region",
                settings.text("s3.region", default: "us-west-2", "The bucket's region.")
            ),
            ("s3.ssea.name", "sse", settings.optionalText("s3.ssea.name", "AES256 or aws:kms.")),
            (
                "s3.sse.kms.key.id", "sse-kms-key-id",
                settings.optionalText("s3.sse.kms.key.id", "The key for aws:kms.")
            ),
            ("s3.path.style.access.enabled", "addressing", usesPath ? nil : "virtual"),
        ]
        // Each part is checked as it is added, so that a problem names its setting.
        var isValid = true
        func check(_ url: String, _ setting: String) {
            isValid = isValid && settings.checking(setting) { try ObjectStoreURL(url) } != nil
        }
        if bucket.contains(where: "/?".contains) {
            settings.refuse("s3.bucket.name", "it must be a name alone; folders go in topics.dir")
        }
        check("s3://" + bucket, "s3.bucket.name")
        var url = "s3://\(bucket)?"
        if let server {
            let parts = server.split(separator: "/")
            if parts.count != 2 || !["http:", "https:"].contains(parts[0]) || server.contains("?") {
                settings.refuse("store.url", "it must be http[s]://host[:port]")
            }
            url = "\(server)/\(bucket)?"
            check(url, "store.url")
        }
        for case (let setting, let parameter, let value?) in parts where !value.isEmpty {
            if value.contains("&") { settings.refuse(setting, "it must not have an &") }
            url += "\(parameter)=\(value)&"
            check(url, setting)
        }
        return url
    }

    /// Reads credentials and authorities, and contacts nobody yet.
    func open(_ runtime: EventRuntime) async throws -> Bucket {
        do {
            let store = try await runtime.offloading {
                try S3Store(url: url, options: options, network: nil, world: runtime.world)
            }
            return Bucket(store: store, runtime: runtime) { store.close() }
        } catch let error as ObjectStoreError {
            throw ConnectError(.failure, error.description)
        }
    }
}
