internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// Answers a broker that says it lives, and gives it what it wants: to lead partitions once it
    /// knows of its own registration, to lead none, or to stop.
    ///
    /// A broker that wants to stop leads nothing any more when this is committed, so it may stop at
    /// once. One that wants to be fenced but `staysIfNeeded` only leaves the in-sync sets, for as long as any
    /// partition cannot do without it.
    ///
    /// - Parameter doubtful: brokers that have not been heard lately. They cannot take its place.
    package func brokerHeartbeat(
        _ request: BrokerHeartbeatRequest, doubtful: Set<BrokerID> = []
    ) -> Decision<BrokerHeartbeatResponse> {
        var response = BrokerHeartbeatResponse()
        let (id, epoch) = (BrokerID(request.brokerId), BrokerEpoch(request.brokerEpoch))
        do throws(Refusal) {
            let broker = try current(id, epoch)
            response.isCaughtUp = request.currentMetadataOffset >= epoch.rawValue
            response.shouldShutDown = request.wantShutDown
            let losses =
                request.wantShutDown ? [] : lossOfDirectories(request.offlineLogDirs, of: broker)
            let hasNoDirectory =
                !broker.directories.isEmpty
                && broker.directories.allSatisfy(request.offlineLogDirs.contains)
            // A broker that is briefly unheard is no reason to unfence this one.
            let stays =
                request.wantFence && request.staysIfNeeded
                && isNeeded(id, doubtful: broker.isFenced ? [] : doubtful)
            // Who has just lost a directory leads after the next heartbeat: only then is it known what it can lead.
            response.isFenced =
                request.wantShutDown || request.wantFence && !stays || hasNoDirectory
                || broker.isFenced && (!response.isCaughtUp || !losses.isEmpty)
            let change: Decision<Void>
            if response.isFenced {
                change = try fenceBroker(id, epoch: epoch)
            } else if stays, broker.isActive, losses.isEmpty {
                // Never beside the records of a loss, which change the same partitions.
                change = withdrawSilentBroker(id, doubtful: doubtful)
            } else {
                change = try unfenceBroker(id, epoch: epoch)
            }
            let cordons = cordoning(request.cordonedLogDirs, of: broker)
            let mark = request.wantShutDown && !settings.isAlone ? stopMark(of: id) : []
            return Decision(
                response, records: losses + cordons + mark + change.records, isAtomic: false)
        } catch {
            response.errorCode = ErrorCode.staleBrokerEpoch.rawValue
            return Decision(response)
        }
    }

    private func isNeeded(_ broker: BrokerID, doubtful: Set<BrokerID>) -> Bool {
        image.topics.values.contains { topic in
            topic.partitions.contains {
                image.needs(
                    broker, for: $0, of: topic.id, brokerMinimum: settings.minimumInSync,
                    doubtful: doubtful)
            }
        }
    }

    /// Records the log directories that a broker reports as cordoned, if they have changed.
    private func cordoning(_ reported: [UUID128]?, of broker: BrokerImage) -> [MetadataRecord] {
        guard let reported, image.metadataVersion >= .withCordons else { return [] }
        let cordoned = broker.directories.filter(reported.contains)
        if cordoned == broker.cordonedDirectories { return [] }
        var record = BrokerRegistrationChangeRecord()
        (record.brokerId, record.brokerEpoch) = (broker.id.rawValue, broker.epoch.rawValue)
        record.cordonedLogDirs = cordoned
        return [.brokerRegistrationChange(record)]
    }

    /// The broker cannot use log directories any more that it registered: its replicas there lead nothing,
    /// and are in sync only where nobody else is.
    private func lossOfDirectories(
        _ offline: [UUID128], of broker: BrokerImage
    ) -> [MetadataRecord] {
        let lost = broker.directories.filter(offline.contains)
        if lost.isEmpty { return [] }
        var record = BrokerRegistrationChangeRecord()
        (record.brokerId, record.brokerEpoch) = (broker.id.rawValue, broker.epoch.rawValue)
        record.logDirs = broker.directories.filter { !lost.contains($0) }
        // While a registration names no directory, it says nothing of them.
        if record.logDirs.isEmpty { return [] }
        let changes = partitionChanges(.lost(broker.id)) { partition in
            guard let directory = partition.directory(on: broker.id), lost.contains(directory)
            else { return nil }
            return loss(of: broker.id, by: partition)
        }
        return changes + [.brokerRegistrationChange(record)]
    }
}
