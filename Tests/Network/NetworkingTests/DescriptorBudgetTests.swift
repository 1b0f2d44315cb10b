import Testing

@testable import ApusNetworking

@Suite("Descriptors that connections may take")
struct DescriptorBudgetTests {
    @Test(
        "leave the logs' quarter and more, and nodes get more than clients",
        arguments: [64, 256, 1024, 1 << 20, Int.max])
    func order(limit: Int) {
        let clients = DescriptorBudget(limit: limit, isForNodes: false)
        let nodes = DescriptorBudget(limit: limit, isForNodes: true)
        #expect(clients.crowded == nodes.crowded && clients.crowded >= limit / 16 * 7)
        #expect(clients.crowded < clients.full && clients.full < nodes.full)
        #expect(limit - nodes.full >= limit / 4 + min(limit / 8, 32))
        // Clients and the logs together leave numbers that a node can get.
        #expect(clients.full + limit / 4 + clients.trials < clients.exhausted)
    }
}
