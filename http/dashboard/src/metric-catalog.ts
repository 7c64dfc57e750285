// Mirrors the coordinator's table federated.metric_catalog. python/tests/test_decision.py compares the two.

// These keys of an evaluation describe the rows, not the model.
export const NON_METRICS = ['num_examples', 'pooled_cases', 'auc_is_mean', 'effective_examples', 'baseline_loss'];

export const METRIC_LABELS = new Map([
  ['auc', 'AUC'],
  ['auc_within_sites', 'AUC within sites'],
  ['mae', 'MAE'],
  ['token_accuracy', 'token accuracy'],
  ['exact_match', 'exact match'],
  ['r2', 'R-squared'],
  ['observed_over_expected', 'observed/expected'],
  ['mean_error', 'mean error'],
  ['rmse', 'RMSE'],
  ['mse', 'MSE'],
  ['brier', 'Brier score'],
  ['majority_accuracy', 'majority-class baseline'],
]);
