internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
internal import LogCore

/// Serves a short produce request for one partition that is led here.
///
/// It checks and appends with the same code as `ProduceHandler`, but builds no request, and a response only where that has to
/// wait or is a refusal.
final class ProduceShortcut: RequestShortcut {
    /// Beyond so many bytes the records cost more than the request.
    private static let longestBody = 16 << 10

    private let handler: ProduceHandler

    init(to handler: ProduceHandler) { self.handler = handler }

    func serve(
        _ body: ByteReader, _ header: RequestHeader, on connection: any Connection,
        _ meter: RequestMeter?, _ rules: AnswerRules
    ) -> Bool {
        guard body.remaining <= Self.longestBody,
            let request = try? SingleProduce(body, version: header.apiVersion),
            request.acks == 1 || request.acks == -1, !request.records.isEmpty,
            let partition = try? handler.view.now.partition(
                forProducer: request.name, request.topicId, request.index,
                version: header.apiVersion)
        else { return false }
        func call() -> Call<ProduceResponse> {
            Call(
                head: RequestHead(header), connection: connection, slot: connection.reserveReply(),
                meter: meter, rules: rules)
        }
        do throws(Refusal) {
            guard let result = try append(request, to: partition, version: header.apiVersion) else {
                return false
            }
            if result.isFlushDue || result.awaitsReplicas {
                park(request, partition, result, call())
            } else {
                let frame = request.acknowledgement(
                    correlationID: header.correlationId, baseOffset: result.firstOffset,
                    logAppendTime: result.logAppendTime, logStartOffset: result.logStartOffset)
                connection.complete(connection.reserveReply(), withFrame: frame)
                meter?.answered(.produce, AnswerErrors(successes: 1))
            }
        } catch {
            refuse(request, partition, error, call())
        }
        partition.meter?.count(.produces)
        return true
    }

    /// Returns nil where the records expand to too much.
    private func append(_ request: SingleProduce, to partition: Partition, version: Int16)
        throws(Refusal) -> AppendResult?
    {
        let now = handler.world.clock.wall()
        var budget = ValidationBudget(
            .loop, contentLimit: min(4 * Self.longestBody, handler.contentLimit),
            pool: handler.decompression)
        let validation = ProduceValidation(
            topic: partition.validationSettings, version: version, now: now)
        guard let batch = try validation.check(request.records, &budget) else { return nil }
        return try partition.append(batch, acks: request.acks, now: now)
    }

    private func refuse(
        _ request: SingleProduce, _ partition: Partition, _ refusal: Refusal,
        _ call: Call<ProduceResponse>
    ) {
        var part = ProduceResponse.PartitionProduceResponse()
        part.index = request.index
        part.fill(refusal)
        partition.meter?.count(.failedProduces)
        handler.world.log(.debug, "produce to \(partition.id) refused: \(refusal.message)")
        call.answer(request.response(part), knowing: handler.view)
    }

    private func park(
        _ request: SingleProduce, _ partition: Partition, _ result: AppendResult,
        _ call: Call<ProduceResponse>
    ) {
        var part = ProduceResponse.PartitionProduceResponse()
        part.index = request.index
        part.fill(result)
        let wait = ParkedProduce.Wait(
            topic: 0, part: 0, partition: partition, appended: result, answer: part)
        ParkedProduce(call, response: request.response(part), waits: [wait], view: handler.view)
            .start(
                timeoutMilliseconds: Int64(request.timeoutMs))
    }
}

extension SingleProduce {
    fileprivate func response(_ part: ProduceResponse.PartitionProduceResponse) -> ProduceResponse {
        var response = ProduceResponse()
        response.responses = [.init(name, topicId, [part])]
        return response
    }
}
