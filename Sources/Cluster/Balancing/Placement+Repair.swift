internal import ApusPrimitives

/// The moves that protect records: replica counts, racks and full disks.
extension Placement {
    /// Gives every movable partition its number of replicas, without leaving brokers. Returns those that it cannot.
    mutating func restoreReplicas() -> [TopicPartition] {
        var unplaced: [TopicPartition] = []
        forEachTopic { placement, topic in
            for index in topic where placement.partitions[index].isMovable {
                if !placement.restoreReplicas(of: index) {
                    unplaced.append(placement.id(of: index))
                }
            }
        }
        return unplaced.sorted()
    }

    /// Replicas that stay keep their places, so a leader that stays goes on leading.
    private mutating func restoreReplicas(of index: Int) -> Bool {
        let (current, count) = (partitions[index].replicas, max(listed(index).replicaCount, 1))
        let leaving = current.first { brokers[$0].state == .leaving }
        if leaving == nil, current.count == count { return true }
        if count > brokers.count { return false }
        var places = current.map { brokers[$0].state == .leaving ? nil : $0 }
        while places.count > count {
            places.remove(at: places.lastIndex(of: nil) ?? places.count - 1)
        }
        places += Array(repeating: nil, count: count - places.count)
        for place in places.indices where places[place] == nil {
            guard let broker = newReplica(of: index, beside: places.compactMap { $0 }) else {
                return false
            }
            places[place] = broker
        }
        assign(
            places.compactMap { $0 }, to: index,
            leaving.map { .replaces(brokers[$0].id) } ?? .replicaCount)
        return true
    }

    /// In another rack if possible, and on a disk with room to spare if possible.
    private func newReplica(of index: Int, beside others: [Int]) -> Int? {
        for (needsRack, needsSpare) in [(true, true), (true, false), (false, true), (false, false)]
        {
            let found = leastLoaded { broker in
                let limit = needsSpare ? brokers[broker].spareBytes : brokers[broker].freeBytes
                return !others.contains(broker) && hasRoom(broker, for: index, within: limit)
                    && !(needsRack && sharesRack(broker, with: others))
            }
            if let found { return found }
        }
        return nil
    }

    /// Moves replicas that share a rack to racks where their partition has none.
    mutating func separateRacks() {
        guard hasRacks else { return }
        forEachTopic { placement, topic in
            for index in topic {
                // Followers first.
                for source in placement.partitions[index].replicas.reversed() {
                    placement.separate(index, on: source)
                }
            }
        }
    }

    private mutating func separate(_ index: Int, on source: Int) {
        let replicas = partitions[index].replicas
        guard brokers[source].state == .open, sharesRack(source, with: replicas, except: source),
            let target = leastLoaded(where: {
                !sharesRack($0, with: replicas) && mayMove(index, from: source, to: $0)
            })
        else { return }
        move(index, from: source, to: target, .rack)
    }

    /// Moves replicas off full disks, large ones first, until enough bytes have left.
    mutating func relieveDisks() {
        for (source, broker) in layout.brokers.enumerated() {
            for disk in broker.fullDisks {
                var excess = Double(disk.excessBytes)
                // Replicas larger than the excess move only if the others are not enough.
                for mayExceed in [false, true] where excess > 0 {
                    forEachTopic { placement, topic in
                        for index in mayExceed ? topic.reversed() : topic where excess > 0 {
                            let bytes = placement.partitions[index].bytes
                            guard bytes > 0, mayExceed || bytes <= excess else { continue }
                            if placement.shed(index, from: source, disk) { excess -= bytes }
                        }
                    }
                }
            }
        }
    }

    private mutating func shed(_ index: Int, from source: Int, _ disk: ClusterLayout.FullDisk)
        -> Bool
    {
        guard partitions[index].replicas.contains(source), disk.partitions.contains(id(of: index)),
            let target = leastLoaded(where: { mayMove(index, from: source, to: $0) })
        else { return false }
        move(index, from: source, to: target, .fullDisk(brokers[source].id))
        avoid(source, for: index)
        return true
    }
}
