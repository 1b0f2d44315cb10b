/// The moves that even out load among the open brokers.
extension Placement {
    /// The bytes that a broker may have.
    private struct Band {
        let mean: Double
        let slack: Double

        /// How far outside it a broker with these bytes is.
        func excess(_ bytes: Double) -> Double { max(abs(bytes - mean) - slack, 0) }
    }

    /// Each round makes progress, so this is only reached by layouts that improve very slowly.
    private static let roundLimit = 100

    mutating func evenReplicas(tolerance: Double) {
        if open.count < 2 { return }
        let mean = open.reduce(0) { $0 + brokers[$1].bytes } / Double(open.count)
        let band = Band(mean: mean, slack: max(mean * tolerance, Self.negligibleBytes))
        untilSettled { placement in
            let before = placement.changeCount
            placement.forEachTopic { $0.spread($1, band) }
            if !placement.isWithin(band) { placement.forEachTopic { $0.moveBytes($1, band) } }
            placement.forEachTopic { $0.evenCounts($1, band) }
            // A swap copies two replicas, so it is the last resort.
            if placement.changeCount == before, !placement.isWithin(band) {
                placement.forEachTopic { $0.swapBytes($1, band) }
            }
        }
    }

    private mutating func untilSettled(_ round: (inout Placement) -> Void) {
        for _ in 0..<Self.roundLimit {
            let before = changeCount
            round(&self)
            if changeCount == before { return }
        }
    }

    private func isWithin(_ band: Band) -> Bool {
        open.allSatisfy { band.excess(brokers[$0].bytes) == 0 }
    }

    /// By how much two brokers come closer to the band if these bytes go from one to the other.
    private func gain(_ bytes: Double, from source: Int, to target: Int, _ band: Band) -> Double {
        let (from, to) = (brokers[source].bytes, brokers[target].bytes)
        return band.excess(from) + band.excess(to) - band.excess(from - bytes)
            - band.excess(to + bytes)
    }

    // MARK: A topic's replicas

    private mutating func spread(_ topic: [Int], _ band: Band) {
        if topic.count < 2 { return }
        var (fewest, most, total) = (Int.max, 0, 0)
        for broker in open {
            let count = topicCounts[broker]
            (fewest, most, total) = (min(fewest, count), max(most, count), total + count)
        }
        if most - fewest < 2 { return }
        // Average replicas fill a broker that lacks bytes in step with its count. Else the smallest are cheapest.
        let lacksBytes = open.contains { brokers[$0].bytes < band.mean - band.slack }
        let ideal =
            lacksBytes ? topic.reduce(0) { $0 + partitions[$1].bytes } / Double(topic.count) : 0
        let order = topic.sorted {
            abs(partitions[$0].bytes - ideal) < abs(partitions[$1].bytes - ideal)
        }
        // Brokers that are above their share give first, so that none gives what it must get back.
        let share = total / open.count
        for kept in [share + 1, share, 0] {
            for index in order {
                for source in partitions[index].replicas
                where brokers[source].state == .open && topicCounts[source] > max(kept, fewest + 1)
                {
                    let target = leastLoaded {
                        topicCounts[$0] + 1 < topicCounts[source]
                            && mayMove(index, from: source, to: $0)
                    }
                    if let target { move(index, from: source, to: target, .topicSpread) }
                }
            }
            fewest = open.map { topicCounts[$0] }.min() ?? 0
        }
    }

    // MARK: Bytes

    private mutating func moveBytes(_ topic: [Int], _ band: Band) {
        for index in topic where partitions[index].bytes > 0 {
            let bytes = partitions[index].bytes
            for source in partitions[index].replicas where brokers[source].state == .open {
                guard hasRacks || brokers[source].bytes > band.mean else { continue }
                let target = leastLoaded {
                    topicCounts[$0] < topicCounts[source]
                        && isWorthMoving(bytes, from: source, to: $0, band)
                        && mayMove(index, from: source, to: $0)
                }
                if let target { move(index, from: source, to: target, .bytes) }
            }
        }
    }

    /// From above the mean to below it, if at least half of the copied bytes help. Racks of different sizes put the
    /// mean out of reach, so the brokers of one rack are also compared with each other.
    private func isWorthMoving(_ bytes: Double, from source: Int, to target: Int, _ band: Band)
        -> Bool
    {
        let (from, to) = (brokers[source], brokers[target])
        if from.rackNumber == to.rackNumber, bytes > Self.negligibleBytes,
            from.bytes - to.bytes > max(2 * band.slack, 1.5 * bytes)
        {
            return true
        }
        return from.bytes > band.mean && to.bytes < band.mean
            && gain(bytes, from: source, to: target, band) >= bytes / 2
    }

    /// Swaps large replicas of the fullest broker for small ones of the emptiest, which keeps the topic's spread.
    private mutating func swapBytes(_ topic: [Int], _ band: Band) {
        guard topic.count > 1,
            let full = open.max(by: { brokers[$0].bytes < brokers[$1].bytes }),
            let empty = open.min(by: { brokers[$0].bytes < brokers[$1].bytes })
        else { return }
        func movable(from source: Int, to target: Int) -> [Int] {
            topic.filter {
                partitions[$0].replicas.contains(source) && mayMove($0, from: source, to: target)
            }
        }
        var (large, small) = (movable(from: full, to: empty)[...], movable(from: empty, to: full))
        while let index = large.popFirst(), let other = small.last {
            let (given, taken) = (partitions[index].bytes, partitions[other].bytes)
            guard given > taken,
                gain(given - taken, from: full, to: empty, band) >= (given + taken) / 8,
                mayMove(index, from: full, to: empty), mayMove(other, from: empty, to: full)
            else { continue }
            move(index, from: full, to: empty, .bytes)
            move(small.removeLast(), from: empty, to: full, .bytes)
        }
    }

    // MARK: Replica counts

    private mutating func evenCounts(_ topic: [Int], _ band: Band) {
        var (fewest, total) = (Int.max, 0)
        for broker in open {
            fewest = min(fewest, brokers[broker].replicaCount)
            total += brokers[broker].replicaCount
        }
        let kept = max(total / open.count, fewest + 1)
        for index in topic.reversed() {
            let bytes = partitions[index].bytes
            if bytes > Self.negligibleBytes { return }
            for source in partitions[index].replicas
            where brokers[source].state == .open && brokers[source].replicaCount > kept {
                let target = leastLoaded {
                    brokers[$0].replicaCount + 1 < brokers[source].replicaCount
                        && topicCounts[$0] < topicCounts[source]
                        && gain(bytes, from: source, to: $0, band) >= 0
                        && mayMove(index, from: source, to: $0)
                }
                if let target { move(index, from: source, to: target, .brokerReplicaCounts) }
            }
        }
    }

    // MARK: Leaders

    /// Reorders replicas. A leader changes if that evens out its topic, or all topics without harm to its own.
    mutating func evenLeaders() {
        var total = Array(repeating: 0, count: brokers.count)
        var inTopic = total
        for partition in partitions {
            if let leader = partition.replicas.first { total[leader] += 1 }
        }
        untilSettled { placement in
            placement.forEachTopic { placement, topic in
                for index in topic {
                    if let leader = placement.partitions[index].replicas.first {
                        inTopic[leader] += 1
                    }
                }
                for index in topic where placement.partitions[index].isMovable {
                    placement.chooseLeader(of: index, &inTopic, &total)
                }
                for index in topic {
                    if let leader = placement.partitions[index].replicas.first {
                        inTopic[leader] = 0
                    }
                }
            }
        }
    }

    private mutating func chooseLeader(of index: Int, _ inTopic: inout [Int], _ total: inout [Int])
    {
        var replicas = partitions[index].replicas
        guard let leader = replicas.first, brokers[leader].state == .open else { return }
        var best = 0
        for place in replicas.indices where brokers[replicas[place]].state == .open {
            let (next, known) = (replicas[place], replicas[best])
            if (inTopic[next], total[next]) < (inTopic[known], total[known]) { best = place }
        }
        let next = replicas[best]
        guard (inTopic[next] + 1, total[next] + 1) < (inTopic[leader], total[leader]) else {
            return
        }
        (inTopic[leader], total[leader]) = (inTopic[leader] - 1, total[leader] - 1)
        (inTopic[next], total[next]) = (inTopic[next] + 1, total[next] + 1)
        replicas.swapAt(0, best)
        assign(replicas, to: index, .leaders)
    }
}
