internal import ApusAudit
internal import ApusCoordination
package import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// A request that says what leave its client needs. Every request that is served is one: a handler for another
/// does not compile.
///
/// Handlers know nothing of it. What is not allowed is taken out of the request before they get it, and put into
/// the answer after them, so that the client hears of each thing what Kafka would tell it.
protocol GuardedRequest: AuditedRequest {
    mutating func restrict(to access: Access) -> Verdict<Response>
}

/// What becomes of a request.
enum Verdict<Response: Sendable>: Sendable {
    case allowed
    /// What is left of it is carried out, and its answer completed.
    case partly(@Sendable (inout Response) -> Void)
    case refused(Response)
    /// The client expects no answer, in which a refusal could stand.
    case closed(String)
}

/// Who may do what on a node's listeners.
package struct AccessGuard: Sendable {
    let policy: AccessPolicy
    /// nil until the rules are loaded: only `super.users` pass then.
    let image: @Sendable () -> MetadataImage?
    let denials: DenialLog
    /// It passes before the rules are loaded, too.
    var nodePrincipal: Principal?

    private func access(of principal: Principal, from host: String, in image: MetadataImage?)
        -> Access
    {
        var policy = policy
        if image == nil { policy.allowsWithoutRules = principal == nodePrincipal }
        return Access(
            of: principal, from: host, by: policy, in: image ?? MetadataImage(clusterID: ""))
    }

    /// For a handler that checks the ACLs itself.
    func access(of client: RequestOrigin.Client) -> Access {
        access(of: client.principal, from: client.address, in: image())
    }

    package func isNode(_ principal: Principal, at host: String) -> Bool {
        access(of: principal, from: host, in: image()).allows(.clusterAction, .cluster)
    }

    /// Has a request restricted to what its client may do. What the client is refused, the operator hears, too.
    ///
    /// - Parameters:
    ///   - known: the metadata to judge by; nil for the newest.
    ///   - attempts: called after a denial. Its result finds the denied changes in the response.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func judge<Response: ResponseMessage>(
        _ head: RequestHead, from host: String, at now: MonotonicTime,
        in known: MetadataImage? = nil,
        attempts: () -> (@Sendable (Response, MetadataImage) -> [AuditChange])? = { nil },
        restrict: (Access) -> Verdict<Response>
    ) -> Verdict<Response> {
        let image = known ?? image()
        let access = access(of: head.principal, from: host, in: image)
        let verdict = restrict(access)
        guard let denial = access.lastDenial else { return verdict }
        let advice =
            image == nil
            ? "; until this node has loaded the ACLs, only super.users are allowed" : ""
        let attempts = attempts()
        // Lists leave out what may not be seen, which is no refusal.
        @Sendable func report(_ response: Response) {
            guard response.hasDenial(version: head.version) else { return }
            denials.warn(of: denial, head, from: host, at: now, advice: advice)
            denials.audit(
                denial, head, from: host, attempts: attempts?(response, access.image) ?? [])
        }
        switch verdict {
        case .allowed: break
        // Closing the connection has its own warning.
        case .closed: denials.audit(denial, head, from: host)
        case .refused(let response): report(response)
        case .partly(let complete):
            return .partly { response in
                complete(&response)
                report(response)
            }
        }
        return verdict
    }
}

extension ResponseMessage {
    fileprivate func hasDenial(version: Int16) -> Bool {
        var isFound = false
        forEachErrorCode(version: version) { code in
            switch ErrorCode(rawValue: code) {
            case .topicAuthorizationFailed, .groupAuthorizationFailed, .clusterAuthorizationFailed,
                .transactionalIdAuthorizationFailed:
                isFound = true
            default: break
            }
        }
        return isFound
    }
}

extension Access {
    /// Takes out of `things` those with which `wish` is not allowed. What has no resource is left: whoever
    /// handles it finds nothing there.
    func takeRefused<Thing>(
        from things: inout [Thing], _ wish: AccessOperation,
        _ resource: (Thing) -> AccessResource?
    ) -> [Thing] {
        func mayHave(_ thing: Thing) -> Bool {
            guard let resource = resource(thing) else { return true }
            return allows(wish, resource)
        }
        if things.allSatisfy(mayHave) { return [] }
        let refused = things.filter { !mayHave($0) }
        things.removeAll { !mayHave($0) }
        return refused
    }

    /// Takes the items for which `wish` is denied out of a request, and has a result for each added to the response.
    ///
    /// - Parameters:
    ///   - results: where the response has its results.
    ///   - deny: fills in the result of a denied item.
    func restrict<Item, Response, Result: WireMessage>(
        _ items: inout [Item], to wish: AccessOperation, on resource: (Item) -> AccessResource?,
        results: any WritableKeyPath<Response, [Result]> & Sendable,
        deny: (inout Result, Item) -> Void
    ) -> Verdict<Response> {
        let denied = takeRefused(from: &items, wish, resource).messages(deny)
        return denied.isEmpty ? .allowed : .partly { $0[keyPath: results] += denied }
    }

    /// A topic by its id, which counts for handlers, too, or by its name.
    func topic(_ name: String?, _ id: UUID128) -> AccessResource? {
        if id != .zero { return image.topic(id).map { .topic($0.name) } }
        return name.flatMap { $0.isEmpty ? nil : .topic($0) }
    }
}

// MARK: Requests for one thing

/// Needs leave for the cluster as a whole.
protocol ClusterRequest: GuardedRequest where Response: RefusableResponse {
    static var wish: AccessOperation { get }
}

extension ClusterRequest {
    func restrict(to access: Access) -> Verdict<Response> { access.require(Self.wish) }
}

extension Access {
    /// The verdict on a request that needs this with the cluster.
    func require<Response: RefusableResponse>(_ wish: AccessOperation) -> Verdict<Response> {
        allows(wish, .cluster) ? .allowed : .refused(.error(.clusterAuthorizationFailed))
    }
}

/// What the cluster's own nodes ask each other.
protocol NodeRequest: ClusterRequest, RoutineRequest {}
extension NodeRequest { static var wish: AccessOperation { .clusterAction } }

/// Needs leave to read with a group.
protocol GroupMemberRequest: GuardedRequest, RoutineRequest where Response: RefusableResponse {
    var groupId: String { get }
}

extension GroupMemberRequest {
    func restrict(to access: Access) -> Verdict<Response> {
        access.allows(.read, .group(groupId))
            ? .allowed : .refused(.error(.groupAuthorizationFailed))
    }
}

// MARK: That need no leave

/// Who somebody is and what is served is settled before he may do anything.
protocol OpenRequest: GuardedRequest, RoutineRequest {}
extension OpenRequest { func restrict(to _: Access) -> Verdict<Response> { .allowed } }

extension ApiVersionsRequest: OpenRequest {}
extension SaslHandshakeRequest: OpenRequest {}
extension SaslAuthenticateRequest: OpenRequest {}
