// Package model has the networks that come with Ringleader, written once against device.Device. A
// Model is PinnerFormer with the exact dense all-action loss; begin with network.go, which has its
// forward and backward pass. A Ranker sorts the items that a Model finds, see rankernetwork.go.
// Runners train them. OpenTowers and Ranker.NewScorer compute with a checkpoint.
//
// # The network
//
// A token is an action of a user. The T tokens of all users are packed without padding. H is the
// width, D the dimension of the embeddings, V the dimension of the frozen item vectors. Each
// formula is about one token; [T, H] is the shape for all tokens:
//
//	a  = [ sqrt(V) vector | action | surface | .3 log(1+duration) |
//	       absolute time | time to the newest action | gap ]                             [T, A]
//	x  = drop( input(a) + position[recency] )            recency 0 is the newest token   [T, H]
//	x += drop( output( attention( norm1(x) ) ) )         causal, within one user         [T, H]
//	x += drop( down( drop( GELU( up( norm2(x) ) ) ) ) )                                  [T, H]
//	u  = l2( down( GELU( up( norm(x) ) ) ) )             of every token                  [T, D]
//	v  = l2( down( GELU( up( sqrt(V) vector ) ) ) )      of an item                      [I, D]
//	score = <u, v> / tau,  tau = max( exp(log_temperature), .01 )
//
// The two lines that update x are a block; the network has L blocks.
//
// With item_ids, a learned vector of the item is added to sqrt(V) vector, in a and in v.
//
// A time of t seconds becomes cos and sin of 2 pi t/p + phase for fixed periods p, each with a
// learned phase, and .1 log(1+t). With the factor sqrt(V), each column of item vectors of length 1
// has unit variance. The gap of a window's oldest action is 0, because the action before is
// unknown.
//
// # The loss
//
// A token with time t predicts all positives in (t, t+K]. Let z be the log-sum-exp of the token's
// scores of the shard's negatives, without the user's own positives, and s_j the score of positive
// j. Scores are corrected by -log Q. Then the loss is
//
//	L = sum over users, tokens and positives j of weight * softplus(z - s_j)
//
// where the weights of a user add up to 1. The update divides the sum over all shards by the number
// of users that have targets. Value and gradient are exact: only the negatives are sampled. The
// other objectives are the same sum over fewer pairs, which are drawn; see samplings.
package model
