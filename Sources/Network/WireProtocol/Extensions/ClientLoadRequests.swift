extension DescribeClientLoadResponse: RefusableResponse {}
