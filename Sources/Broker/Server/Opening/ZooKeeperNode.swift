internal import ApusConnections
internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusRequests
internal import ApusSecurity
package import ApusSettings
internal import ApusWireProtocol
internal import ApusZooKeeper

/// Takes a broker with `zookeeper.connect` through the stages of its `Meeting`, which has a loop of its own.
///
/// The start calls, in this order: `open`; `decision`, if the log directories are empty; `enter`, before the controller
/// listener is bound; `watch`; `serve`. The first three block, and `stop` may follow any of them.
final class ZooKeeperNode: Sendable {
    /// With the node's id and the port of its controller listener.
    let configuration: BrokerConfiguration
    private let world: World
    private let network: any Network
    private let port: QuorumPort
    private let meeting: Meeting
    private let interruption: StartInterruption

    /// Returns nil for a node that does not use ZooKeeper. Waits for ZooKeeper if the node has no id.
    static func open(
        _ configuration: BrokerConfiguration, _ world: World, _ network: any Network,
        _ security: NodeSecurity, _ interruption: StartInterruption
    ) throws(StartError) -> ZooKeeperNode? {
        guard let settings = configuration.zooKeeper else { return nil }
        if configuration.initialClusterID != nil {
            // With one id, clusters that were founded separately could not be told apart.
            world.log(.warn, "CLUSTER_ID has no effect with zookeeper.connect")
        }
        let named = try configuration.withStoredID(world.files)
        let port = try QuorumPort(named, world, network)
        do throws(StartError) {
            return try ZooKeeperNode(named, settings, port, world, network, security, interruption)
        } catch {
            port.release()
            throw error
        }
    }

    private init(
        _ given: BrokerConfiguration, _ settings: ZooKeeperConfiguration, _ port: QuorumPort,
        _ world: World, _ network: any Network, _ security: NodeSecurity,
        _ interruption: StartInterruption
    ) throws(StartError) {
        let own: any Network
        do throws(NetworkError) { own = try network.companion("zookeeper") } catch {
            throw StartError(error)
        }
        var configuration = given.with(controllerPort: port.number)
        let peers = security.controllers(over: own)
        let meeting = Meeting(
            MeetingMachine(configuration, settings, world), at: settings.servers,
            sessionTimeout: settings.sessionTimeout, network: own, world: world
        ) { Self.ask($0, over: peers, $1) }
        do throws(StartError) {
            if configuration.zooKeeper?.needsID == true,
                case .named(let id) = try meeting.outcome(of: .unnamed, own, interruption)
            {
                world.log(.info, "this broker has no broker.id, and takes \(id)")
                configuration = configuration.with(id: id)
            }
        } catch {
            meeting.end(own)
            throw error
        }
        (self.configuration, self.world, self.network) = (configuration, world, own)
        (self.port, self.meeting, self.interruption) = (port, meeting, interruption)
    }

    /// Finds or founds the cluster of a node whose log directories are empty.
    func decision(of replica: QuorumReplica) throws(StartError) -> FoundingMachine.Decision {
        let stage = MeetingStage.empty(replica.id, directory: replica.directoryID)
        switch try meeting.outcome(of: stage, network, interruption) {
        case .found(let clusterID, let founders):
            let voters = founders.map { founder in
                let (name, address) = (configuration.quorum.listenerName, founder.quorum)
                return QuorumVoter(
                    id: founder.id, directoryID: founder.directory,
                    endpoints: [.init(name: name, host: address.host, port: address.port)],
                    kraftVersions: 0...1)
            }
            return .found(clusterID: clusterID, VoterSet(voters))
        case .follow(let clusterID): return .follow(clusterID: clusterID)
        case .named, .admitted, .refused: throw .cutShort
        }
    }

    /// Refuses a node that ZooKeeper contradicts. It does not wait long for one that is away.
    func enter(_ clusterID: String, _ storage: Storage) throws(StartError) {
        let home = storage.directories.firstIndex { $0.path == configuration.metadataLogDirectory }
        let directory = home.map { storage.directoryIDs[$0] } ?? .zero
        _ = try meeting.outcome(
            of: .member(configuration.nodeID, directory: directory, clusterID: clusterID), network,
            interruption)
        port.remember(world)
        port.release()
    }

    /// Tells the quorum where ZooKeeper has the other nodes, and ZooKeeper whether this one is the active controller.
    func watch(_ member: MetadataMember) {
        let (controller, peers, loop) = (member.controller, member.peers, member.loop)
        world.log(
            .info, "other brokers reach this one's controller at \(configuration.quorumEndpoint)")
        meeting.watch(
            isController: { controller.isActive },
            met: { members in
                let places = members.map { ($0.id, Endpoint($0.quorum)) }
                loop.execute { peers.use(listed: places) }
            })
    }

    /// Lists the broker under `/brokers/ids`.
    ///
    /// - Parameter ports: those that its listeners took.
    func serve(at ports: [UInt16]) {
        let listeners = configuration.advertisedListeners(at: ports).map { listener in
            BrokerListing.Listener(
                name: listener.name, host: listener.host, port: listener.port,
                securityProtocol: configuration.addresses.securityProtocol(of: listener.name).name)
        }
        let listing = BrokerListing(listeners, rack: configuration.rack, since: world.clock.wall())
        meeting.reach(.serving(listing))
    }

    /// Blocks for at most a second.
    func stop() {
        port.release()
        meeting.end(network)
    }

    private static func ask(
        _ address: QuorumAddress, over peers: PeerNetwork,
        _ done: @escaping (ClusterAnswer?) -> Void
    ) {
        let link = PeerLink(to: Endpoint(address), network: peers, clientID: "apus-quorum")
        link.call(FindClusterRequest(), within: 2000) { result in
            link.close()
            guard case .cluster(let cluster)? = (try? result.get())?.foundingAnswer else {
                return done(nil)
            }
            let founders = cluster.founders.voters.compactMap { voter in
                voter.endpoints.first.map {
                    MeetingMember(
                        id: voter.id, directory: voter.directoryID,
                        quorum: QuorumAddress(host: $0.host, port: $0.port))
                }
            }
            done(
                ClusterAnswer(
                    clusterID: cluster.id, founders: founders, hasLeader: cluster.hasLeader))
        }
    }
}

extension Meeting {
    /// Blocks until the stage's question is answered.
    fileprivate func outcome(
        of stage: MeetingStage, _ network: any Network, _ interruption: StartInterruption
    ) throws(StartError) -> MeetingOutcome {
        let result = Guarded<MeetingOutcome?>(nil)
        try interruption.wait(on: network) { done in
            reach(stage) { outcome in
                result.withLock { $0 = outcome }
                done()
            }
        }
        guard let outcome = result.withLock({ $0 }) else { throw .cutShort }
        if case .refused(let reason) = outcome { throw .meta(reason) }
        return outcome
    }

    fileprivate func end(_ network: any Network) {
        _ = network.wait { close($0) }
        network.shutdown(drainMilliseconds: 0)
    }
}

extension MeetingMachine {
    fileprivate init(
        _ node: BrokerConfiguration, _ settings: ZooKeeperConfiguration, _ world: World
    ) {
        let told = node.advertisedListeners.first { $0.name == node.interBrokerListenerName }
        self.init(
            MeetingSettings(
                name: settings.name, chroot: settings.chroot, serverCount: settings.servers.count,
                foundingDelay: settings.foundingDelay, lastReservedID: settings.lastReservedID),
            quorum: QuorumAddress(host: node.quorumEndpoint.host, port: node.quorumEndpoint.port),
            address: told.flatMap {
                $0.port == 0 ? nil : "\(Endpoint(host: $0.host, port: $0.port))"
            } ?? "",
            random: world.random, at: world.clock.monotonic())
    }
}

extension Endpoint {
    fileprivate init(_ address: QuorumAddress) { self.init(host: address.host, port: address.port) }
}

extension BrokerConfiguration {
    /// Where other nodes reach this one's first controller listener.
    fileprivate var quorumEndpoint: Endpoint {
        let first = controllerEndpoints(at: controllerListeners.map(\.port))[0]
        return Endpoint(host: first.host, port: first.port)
    }

    /// The same with the id that its log directories have, if the settings leave that to ZooKeeper.
    package func withStoredID(_ files: any FileSystem) throws(StartError) -> BrokerConfiguration {
        guard zooKeeper?.needsID == true else { return self }
        var damaged: String?
        for directory in logDirectories {
            let found: MetaProperties.Found
            do { found = try MetaProperties.read(in: directory, files: files) } catch {
                throw StartError(error)
            }
            switch found {
            case .valid(let meta), .unclaimed(let meta): return with(id: meta.nodeID)
            case .damaged, .unreadable: damaged = directory
            case .nothing: break
            }
        }
        guard let damaged else { return self }
        throw .meta(
            "\(damaged)/\(MetaProperties.fileName) cannot be read, and nothing else tells this broker's id: "
                + "restore the file, or set broker.id")
    }
}
