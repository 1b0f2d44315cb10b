internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// DescribeCluster, versions 0 to 2 (KIP-700, KIP-919, KIP-1073): the brokers, as seen from the
/// listener that was asked. A broker cannot describe controllers: that endpoint type is refused.
struct DescribeClusterHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    let view: CurrentView

    func handle(_ request: DescribeClusterRequest, _ call: Call<DescribeClusterResponse>) {
        var response = DescribeClusterResponse()
        let image = view.now.image
        guard request.endpointType == 1 else {
            response.errorCode = ErrorCode.mismatchedEndpointType.rawValue
            response.errorMessage =
                "a broker describes brokers (endpoint type 1), not \(request.endpointType)"
            return call.answer(response)
        }
        response.endpointType = 1
        response.clusterId = image.clusterID
        let brokers = image.reachableBrokers(
            on: call.connection.listenerName, includingFenced: request.includeFencedBrokers)
        response.brokers = brokers.messages { broker, node in
            broker.brokerId = node.id.rawValue
            broker.host = node.host
            broker.port = node.port
            broker.rack = node.rack
            broker.isFenced = node.isFenced
        }
        response.controllerId = brokers.forwarder(preferring: view.now.settings.nodeID).rawValue
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = AuthorizedOperations.cluster
        }
        call.answer(response)
    }
}

/// DescribeCluster on the listeners for controllers, versions 1 and 2 (KIP-919): the voters of the
/// metadata quorum and other controllers that have registered, each with its address on the listener that
/// was asked, and who leads. Brokers are described by brokers.
struct DescribeControllersHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let quorum: QuorumDriver
    let image: @Sendable () -> MetadataImage

    /// Operators ask, and brokers that look for their cluster.
    func restrict(_ request: inout DescribeClusterRequest, to access: Access) -> Verdict<
        DescribeClusterResponse
    > {
        access.allows(.clusterAction, .cluster) || access.allows(.alter, .cluster)
            ? request.restrict(to: access) : .refused(.error(.clusterAuthorizationFailed))
    }

    func handle(_ request: DescribeClusterRequest, _ call: Call<DescribeClusterResponse>) {
        var response = DescribeClusterResponse()
        guard request.endpointType == 2 else {
            let code =
                request.endpointType == 1
                ? ErrorCode.mismatchedEndpointType : .unsupportedEndpointType
            response.errorCode = code.rawValue
            response.errorMessage =
                "a controller describes controllers (endpoint type 2), not \(request.endpointType)"
            return call.answer(response)
        }
        response.endpointType = 2
        let image = image()
        response.clusterId = image.clusterID
        let listener = call.connection.listenerName
        quorum.loop.execute { [quorum, response] in
            var response = response
            let machine = quorum.machine
            response.controllerId = (machine.knownLeader?.id ?? BrokerID.none).rawValue
            func add(_ id: BrokerID, _ endpoints: [(name: String, host: String, port: UInt16)]) {
                guard !response.brokers.contains(where: { $0.brokerId == id.rawValue }),
                    let endpoint = endpoints.first(where: { $0.name == listener })
                else { return }
                var controller = DescribeClusterResponse.DescribeClusterBroker()
                controller.brokerId = id.rawValue
                (controller.host, controller.port) = (endpoint.host, Int32(endpoint.port))
                response.brokers.append(controller)
            }
            for voter in machine.voters.voters {
                add(voter.id, voter.endpoints.map { ($0.name, $0.host, $0.port) })
            }
            for controller in image.controllers.values {
                add(controller.id, controller.endpoints.map { ($0.name, $0.host, $0.port) })
            }
            call.answer(response)
        }
    }
}
