internal import ApusPrimitives
internal import ApusWireProtocol

/// The bytes that members of a classic group exchange through the coordinator.
enum ConsumerProtocol {
    static let type = "consumer"
    /// The newest known layout. Newer ones only add fields at the end.
    private static let newest: Int16 = 3

    static func encode(
        _ member: MemberSubscription, for assignor: PartitionAssignor, rack: String? = nil,
        userData: Bytes? = nil
    ) -> Bytes {
        var subscription = ConsumerProtocolSubscription()
        subscription.topics = member.topics
        subscription.generationId = member.generation
        subscription.rackId = rack
        subscription.userData = userData
        subscription.ownedPartitions = member.owned.byTopic.map { name, indexes in
            var topic = ConsumerProtocolSubscription.TopicPartition()
            (topic.topic, topic.partitions) = (name, indexes)
            return topic
        }
        if assignor == .cooperativeSticky {
            // Java leaders before Kafka 3.4 look for the generation here.
            var writer = ByteWriter()
            writer.write(member.generation)
            subscription.userData = writer.finish()
        }
        return subscription.versionPrefixed(newest)
    }

    static func encode(_ partitions: [TopicPartition], userData: Bytes? = nil) -> Bytes {
        var assignment = ConsumerProtocolAssignment()
        assignment.userData = userData
        assignment.assignedPartitions = partitions.byTopic.map { name, indexes in
            var topic = ConsumerProtocolAssignment.TopicPartition()
            (topic.topic, topic.partitions) = (name, indexes)
            return topic
        }
        return assignment.versionPrefixed(newest)
    }

    static func subscription(
        of member: JoinGroupResponse.JoinGroupResponseMember, in group: String
    ) throws(ClientError) -> MemberSubscription {
        do throws(DecodeError) {
            var reader = ByteReader(member.metadata)
            let version = min(try reader.readInt16(), newest)
            let decoded = try ConsumerProtocolSubscription(from: &reader, version: version)
            var generation = decoded.generationId
            // The sticky assignors of Java and librdkafka both end their user data with it.
            if generation < 0, let data = decoded.userData, data.count >= 4 {
                var tail = ByteReader(data.slice(data.count - 4..<data.count))
                generation = try tail.readInt32()
            }
            return MemberSubscription(
                member: member.memberId, instance: member.groupInstanceId, topics: decoded.topics,
                owned: decoded.ownedPartitions.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic.topic, $0) }
                }, generation: generation)
        } catch {
            throw .invalid(
                "the subscription of member \(member.memberId) of group \"\(group)\" "
                    + "cannot be read: \(error)")
        }
    }

    static func userData(ofAssignment bytes: Bytes) -> Bytes? {
        var reader = ByteReader(bytes)
        guard let version = try? reader.readInt16() else { return nil }
        return (try? ConsumerProtocolAssignment(from: &reader, version: min(version, newest)))?
            .userData
    }

    static func assignment(
        _ bytes: Bytes, in group: String
    ) throws(ClientError) -> Set<TopicPartition> {
        // A member that gets no partition may get no bytes at all.
        if bytes.isEmpty { return [] }
        do throws(DecodeError) {
            var reader = ByteReader(bytes)
            let version = min(try reader.readInt16(), newest)
            let decoded = try ConsumerProtocolAssignment(from: &reader, version: version)
            return Set(
                decoded.assignedPartitions.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic.topic, $0) }
                })
        } catch {
            throw .invalid("the assignment from group \"\(group)\" cannot be read: \(error)")
        }
    }
}
