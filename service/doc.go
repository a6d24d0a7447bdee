// Package service holds the features of the scheduler program, one in each folder.
//
// Other modules can import these packages, but any release may change or remove them. The libraries for applications are
// [delay-scheduler/delay], [delay-scheduler/kafka] and [delay-scheduler/retry].
package service
