internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Where a store gets its key. It is chosen once, so a source that fails is never replaced by one with other rights.
enum CredentialSource: Sendable {
    case fixed(AccessKey, origin: String)
    case file(path: String, profile: String)
    case webIdentity(HTTPAddress, role: String, session: String, tokenPath: String)
    case container(HTTPAddress, token: Secret?, tokenPath: String?)
    /// Its URL, without a slash at the end.
    case instance(String)

    /// The addresses that AWS gives the container endpoint.
    private static let containerHosts = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"]

    /// The first that is set up: the options, `AWS_ACCESS_KEY_ID`, a web identity token, the credentials file, and
    /// then the endpoints that the options allow. Reads that file, and contacts nobody.
    init(
        _ options: S3Options, variables: [String: String], region: String, files: any FileSystem
    ) throws(S3Error) {
        var found = try Self.fixed(options, variables)
        if found == nil { found = try Self.webIdentity(variables, region: region) }
        if found == nil { found = try Self.file(variables, files) }
        if found == nil, options.credentialEndpoints.contains(.container) {
            found = try Self.container(variables)
        }
        if found == nil, options.credentialEndpoints.contains(.instance) {
            found = try Self.instance(variables)
        }
        guard let found else {
            throw S3Error(
                "there are no credentials for the bucket; set AWS_ACCESS_KEY_ID and "
                    + "AWS_SECRET_ACCESS_KEY, or allow the container or instance credentials endpoint"
            )
        }
        self = found
    }

    /// For messages, after "from".
    var origin: String {
        switch self {
        case .fixed(_, let origin): origin
        case .file(let path, let profile): "profile \(profile) of \(path)"
        case .webIdentity(_, let role, _, _): "the web identity of \(role)"
        case .container: "the container endpoint"
        case .instance: "the instance's metadata service"
        }
    }

    var needsTLS: Bool {
        switch self {
        case .fixed, .file: false
        case .webIdentity(let address, _, _, _), .container(let address, _, _): address.isEncrypted
        case .instance(let url): url.lowercased().hasPrefix("https:")
        }
    }

    private static func fixed(_ options: S3Options, _ variables: [String: String]) throws(S3Error)
        -> Self?
    {
        if (options.accessKeyID?.trimmedOrNil ?? options.secretAccessKey?.trimmedOrNil) != nil {
            let key = AccessKey(
                id: options.accessKeyID, secret: options.secretAccessKey,
                token: options.sessionToken)
            guard let key else { throw S3Error("an access key id and its secret are set together") }
            return .fixed(key, origin: "the settings")
        }
        guard let id = variables.value("AWS_ACCESS_KEY_ID") else { return nil }
        let key = AccessKey(
            id: id, secret: variables["AWS_SECRET_ACCESS_KEY"],
            token: variables.value("AWS_SESSION_TOKEN") ?? variables["AWS_SECURITY_TOKEN"])
        guard let key else { throw S3Error("AWS_ACCESS_KEY_ID needs AWS_SECRET_ACCESS_KEY") }
        return .fixed(key, origin: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
    }

    private static func webIdentity(_ variables: [String: String], region: String) throws(S3Error)
        -> Self?
    {
        guard let path = variables.value("AWS_WEB_IDENTITY_TOKEN_FILE") else { return nil }
        guard let role = variables.value("AWS_ROLE_ARN") else {
            throw S3Error("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN")
        }
        let url: String
        if let named = try variables.endpoint(of: "STS") {
            url = named
        } else {
            url = try "https://" + AWSHosts(variables, region: region).sts(in: region)
        }
        return .webIdentity(
            try address(url, "the address of STS"), role: role,
            session: variables.value("AWS_ROLE_SESSION_NAME") ?? "apus", tokenPath: path)
    }

    /// A file or a profile that was asked for by name has to be there.
    private static func file(_ variables: [String: String], _ files: any FileSystem) throws(S3Error)
        -> Self?
    {
        let named = variables.value("AWS_SHARED_CREDENTIALS_FILE")
        let profile = variables.value("AWS_PROFILE")
        let usual = variables.value("HOME").map { "\($0)/.aws/credentials" }
        guard let path = named ?? usual else { return nil }
        do {
            _ = try key(inFile: path, profile: profile ?? "default", files)
            return .file(path: path, profile: profile ?? "default")
        } catch {
            if named == nil, profile == nil { return nil }
            throw error
        }
    }

    /// Blocks.
    static func key(inFile path: String, profile: String, _ files: any FileSystem) throws(S3Error)
        -> AccessKey
    {
        guard let key = AccessKey(profile: profile, in: try text(at: path, files)) else {
            throw S3Error(
                "profile \(profile) of \(path) has no aws_access_key_id and aws_secret_access_key")
        }
        return key
    }

    /// Blocks.
    static func text(at path: String, _ files: any FileSystem) throws(S3Error) -> String {
        do { return try files.readText(path, limit: 1 << 20).string.trimmedOrNil ?? "" } catch {
            throw S3Error("no credentials: \(error)")
        }
    }

    private static func container(_ variables: [String: String]) throws(S3Error) -> Self? {
        let relative = variables.value("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
        let name = "AWS_CONTAINER_CREDENTIALS_\(relative == nil ? "FULL" : "RELATIVE")_URI"
        guard
            let url = relative.map({ "http://\(containerHosts[0])\($0)" }) ?? variables.value(name)
        else { return nil }
        let address = try address(url, name)
        let host = address.endpoint.host
        // Else the token and the key would cross a network in the clear.
        guard
            address.isEncrypted || containerHosts.contains(host) || NumericAddress.isLoopback(host)
        else { throw S3Error("\(name) must use https, or name this machine") }
        return .container(
            address, token: variables.value("AWS_CONTAINER_AUTHORIZATION_TOKEN").map { Secret($0) },
            tokenPath: variables.value("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"))
    }

    private static func instance(_ variables: [String: String]) throws(S3Error) -> Self? {
        if variables.value("AWS_EC2_METADATA_DISABLED")?.lowercased() == "true" { return nil }
        let name = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
        let usesIPv6 = variables.value(name + "_MODE")?.lowercased() == "ipv6"
        let url =
            variables.value(name)
            ?? (usesIPv6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254")
        _ = try address(url, name)
        return .instance(url.hasSuffix("/") ? String(url.dropLast()) : url)
    }

    static func address(_ url: String, _ name: String) throws(S3Error) -> HTTPAddress {
        do { return try HTTPAddress(url) } catch { throw S3Error("\(name): \(error)") }
    }
}
