internal import ApusHTTP
package import ApusNetworking
@_exported public import ApusObjectStorage
package import ApusPrimitives
internal import ApusSecurity
internal import Synchronization

/// An `ObjectStore` in a bucket of S3, or of a server that speaks its API.
///
/// A call that fails for a reason that may pass is repeated for about three seconds. It gives up after 30 seconds of
/// silence. Completions run on the store's own thread.
public final class S3Store: ObjectStore {
    /// The longest body whose digest is computed by the caller's thread.
    private static let shortBody = 16 << 10
    private static let encryptionField = "x-amz-server-side-encryption"

    private let address: S3Address
    private let world: World
    private let client: HTTPClient
    private let session: LoopBound<S3Session>
    /// nil if the network is somebody else's.
    private let ownNetwork: (any Network)?
    /// Jobs are queued under this lock, so that none follows the one that closes.
    private let isClosed = Mutex(false)

    /// A store with one thread of its own. It reads the credentials file and the trust store, and contacts nobody yet.
    ///
    /// - Parameters:
    ///   - url: `s3://bucket/prefix` or `http[s]://host/bucket/prefix`. Both take the parameters `region`,
    ///     `addressing`, `sse` and `sse-kms-key-id`, as in `?region=eu-west-1&sse=aws:kms`.
    ///   - options: credentials and authorities.
    public convenience init(_ url: String, options: S3Options = S3Options())
        throws(ObjectStoreError)
    {
        var options = options
        options.variables = options.variables ?? PosixProcess.variables()
        try self.init(
            url: url, options: options, network: nil,
            world: .posix(log: StandardErrorLog(minimum: .warn)))
    }

    /// Sees no environment but `options.variables`.
    ///
    /// - Parameter network: its first loop does the work. Close the store before that ends. nil starts a loop of its own.
    package init(url: String, options: S3Options, network: (any Network)?, world: World)
        throws(ObjectStoreError)
    {
        let variables = options.variables ?? [:]
        let address: S3Address
        let source: CredentialSource
        var http = HTTPClient.Options()
        var trustStore: TrustStoreFile?
        let used: any Network
        do {
            address = try S3Address(url, variables: variables)
            source = try CredentialSource(
                options, variables: variables, region: address.region, files: world.files)
            if address.isEncrypted || source.needsTLS {
                if let path = options.trustStore ?? variables.value("AWS_CA_BUNDLE") {
                    trustStore = try TrustStoreFile(at: path, of: address, world: world)
                }
                http.tls = try trustStore?.context ?? TLSContext(TLSSettings(isServer: false))
                http.proxy = try HTTPProxy(variables: variables)
            }
            used = try network ?? EventLoopGroup(count: 1, name: "s3", world: world)
        } catch { throw ObjectStoreError(.refused, "\(error)") }
        http.silenceMilliseconds = options.silenceMilliseconds
        let client = HTTPClient(network: used, on: used.loops[0], options: http)
        self.address = address
        self.world = world
        self.client = client
        ownNetwork = network == nil ? used : nil
        session = LoopBound(
            S3Session(
                address, source: source, client: client, trustStore: trustStore, world: world,
                retryMilliseconds: options.retryMilliseconds), on: client.loop)
    }

    deinit { close() }

    /// Fails the calls that are under way, and later ones. Releasing the store closes it when its calls have ended.
    public func close() {
        let wasClosed = isClosed.withLock { exchange(&$0, with: true) }
        if wasClosed { return }
        session.execute { $0.close() }
        client.close()
        guard let ownNetwork else { return }
        // The caller may be the loop, which cannot wait for itself. If the lane is full, the loop ends with the process.
        _ = world.background.submit(to: .maintenance) { ownNetwork.shutdown(drainMilliseconds: 0) }
    }

    /// The URL without its query.
    public var location: String { address.description }

    /// See `ObjectStore`. One object has at most 5 GB.
    public func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        let start: @Sendable () -> Void = { [self] in
            var request = S3Request(method: "PUT", key: key, body: data.chunks)
            request.digest = MD5.digest(of: data.chunks)
            request.fields = encryptionFields
            run(request, then) { [self] outcome throws(S3Error) in
                let fields = try outcome.get().fields
                // Some web servers answer 200 to anything.
                if fields["etag"] == nil { throw foreign("PUT") }
                // A server without encryption may ignore the request for it.
                if let wanted = address.parameters.encryption, fields[Self.encryptionField] == nil {
                    throw S3Error(
                        "\(address) stored \(key) without confirming its encryption; set that up "
                            + "on the server, or remove sse=\(wanted) from the URL")
                }
            }
        }
        if data.count <= Self.shortBody { return start() }
        if world.background.submit(to: .archiving, start) { return }
        then(.failure(ObjectStoreError(.unavailable, "too many uploads to \(address) are waiting")))
    }

    /// See `ObjectStore`.
    public func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        guard !range.isEmpty, range.lowerBound >= 0 else { return then(.success(ObjectData([]))) }
        var request = S3Request(method: "GET", key: key)
        request.fields = [("range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)")]
        request.byteLimit = range.count
        run(request, then) { [self] outcome throws(S3Error) in
            if case .failure(let error) = outcome, error.kind == .outOfRange {
                return ObjectData([])
            }
            guard let bytes = try outcome.get().part(range) else {
                throw S3Error("\(address) sent other bytes of \(key) than were asked for", .passing)
            }
            return ObjectData(bytes: bytes)
        }
    }

    /// See `ObjectStore`.
    public func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        var request = S3Request(method: "GET", key: "")
        request.query = [
            ("list-type", "2"), ("encoding-type", "url"), ("prefix", address.prefix + prefix),
        ]
        if isShallow { request.query.append(("delimiter", "/")) }
        if let token { request.query.append(("continuation-token", token)) }
        // 1,000 keys of 1,024 bytes, each byte escaped.
        request.byteLimit = 8 << 20
        send(request, then) { [self] outcome throws(S3Error) in
            guard var page = ObjectPage(listing: try outcome.get().body) else {
                throw foreign("listing")
            }
            page.folders = page.folders.compactMap(address.relative)
            // Consoles show an empty folder by a key that ends with a slash.
            page.entries = page.entries.compactMap { entry in
                guard let key = address.relative(entry.key), key.isObjectKey else { return nil }
                return ObjectPage.Entry(key: key, size: entry.size, modified: entry.modified)
            }
            return page
        }
    }

    /// See `ObjectStore`.
    public func delete(_ key: String, then: @escaping Completion<Void>) {
        run(S3Request(method: "DELETE", key: key), then) { outcome throws(S3Error) in
            if case .failure(let error) = outcome, error.kind != .missing { throw error }
        }
    }

    /// Only a PUT takes them. S3 refuses a GET that has them.
    private var encryptionFields: [(name: String, value: String)] {
        guard let encryption = address.parameters.encryption else { return [] }
        let method = (name: Self.encryptionField, value: encryption)
        guard let key = address.parameters.encryptionKey else { return [method] }
        return [method, (Self.encryptionField + "-aws-kms-key-id", key)]
    }

    private func foreign(_ what: String) -> S3Error {
        S3Error("\(address) does not answer a \(what) as S3 does; check the URL's host and port")
    }

    /// As `send`, for a request whose key counts from the store's prefix.
    private func run<Value>(
        _ request: S3Request, _ then: @escaping Completion<Value>,
        read: @escaping @Sendable (S3Session.Outcome) throws(S3Error) -> Value
    ) {
        var whole = request
        whole.key = address.prefix + request.key
        guard request.key.isObjectKey, whole.key.isObjectKey else {
            return then(
                .failure(S3Error("\"\(request.key)\" is not a valid key in \(address)").forCaller))
        }
        send(whole, then, read: read)
    }

    private func send<Value>(
        _ request: S3Request, _ then: @escaping Completion<Value>,
        read: @escaping @Sendable (S3Session.Outcome) throws(S3Error) -> Value
    ) {
        let finish: @Sendable (S3Session.Outcome) -> Void = { [self] outcome in
            defer { withExtendedLifetime(self) {} }
            do throws(S3Error) { then(.success(try read(outcome))) } catch {
                then(.failure(error.forCaller))
            }
        }
        let isQueued = isClosed.withLock { isClosed in
            if !isClosed { session.execute { $0.run(request, finish) } }
            return !isClosed
        }
        if !isQueued { finish(.failure(.closed(address))) }
    }
}

extension HTTPReply {
    /// The bytes of `range` that the object has. It goes by Content-Range, because some servers send a part as 200.
    fileprivate func part(_ range: Range<Int>) -> Bytes? {
        guard let field = fields["content-range"] else {
            return status == 200 ? body.slice(range.clamped(to: 0..<body.count)) : nil
        }
        // "bytes 0-9/443"
        let numbers = field.split { !$0.isASCII || !$0.isNumber }.compactMap { Int($0) }
        guard numbers.count >= 2, numbers[0] == range.lowerBound,
            numbers[1] - numbers[0] == body.count - 1
        else { return nil }
        let isAtEnd = numbers.count < 3 || numbers[1] == numbers[2] - 1
        return body.count == range.count || isAtEnd ? body : nil
    }
}
